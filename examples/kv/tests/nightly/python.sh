#!/usr/bin/env bash
# Runs the Python example of the README, and more of the same library, against kv.
readme=$(realpath "$(dirname "$0")/../../README.md")
. "$(dirname "$0")/common.sh"

{
    sed -n '/^```python$/,/^```$/p' "$readme" | sed "/^\`\`\`/d; s/client()/client('$ip', 11001)/"
    cat <<END
assert event.value == b"grey"
assert store.replace("sky", "grey", "black") and not store.replace("sky", "grey", "red")
lease = store.lease(60)
store.put("leased", "1", lease=lease)
assert lease.keys == [b"leased"] and lease.refresh()[0].TTL == 60
lease.revoke()
assert store.get("leased") == (None, None)
assert len(list(store.members)) == 3
END
} >example.py

check 'the store starts' start_cluster
check 'the Python client works' timeout 120 /usr/bin/python3 example.py
