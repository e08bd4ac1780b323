// Gets the recordings of the Raft lab from `tools/book/lab`, which runs on the book's server or here as WebAssembly.

// `tools/book/src/lab.rs` changes this line when it builds the book for publishing.
const HAS_WASM = false;

// Returns the recording of a run such as "7/900/500.stop.2". The message of an error is meant for the reader.
export const play = HAS_WASM ? playInBrowser : playOnServer;

// Returns the recording of a prepared scene, which needs no simulator.
export async function playScene(scene) {
    const response = await get(`${scene}.json`, 'The scene could not be loaded.');
    return response.json();
}

async function playOnServer(run) {
    const advice = 'Your own actions need the book\'s server. Start it with <code>cargo run</code> in the repository.';
    const response = await get(`play?${run}`, advice);
    return response.json();
}

let compiled;

async function playInBrowser(run) {
    if (!compiled) {
        const response = await get('simulator.wasm', 'The simulator could not be loaded. Check your connection, and try again.');
        // `compileStreaming` would fail on a web server that does not know the file's media type.
        compiled = await WebAssembly.compile(await response.arrayBuffer());
    }
    // Each run gets its own instance, so that a panic cannot affect the next.
    const { exports } = await WebAssembly.instantiate(compiled);
    const buffer = length => {
        const address = exports.lab_buffer(length); // This may grow the memory, which replaces `memory.buffer`.
        return new Uint8Array(exports.memory.buffer, address, length);
    };

    const bytes = new TextEncoder().encode(run);
    buffer(bytes.length).set(bytes);
    const length = exports.lab_play();
    if (length === 0) throw new Error('This run is too long or invalid. Go back in time, or choose a scene.');
    return JSON.parse(new TextDecoder().decode(buffer(length)));
}

async function get(path, failure) {
    const response = await fetch(new URL(path, import.meta.url), { headers: { 'x-lab': '1' } }).catch(() => null);
    if (!response?.ok) throw new Error(failure);
    return response;
}
