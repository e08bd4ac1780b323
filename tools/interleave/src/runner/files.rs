//! Gives each run an empty temporary folder, and skips a test before it changes a file elsewhere.
//!
//! The files are real, and their operations are not switch points. As in `interpose`, the test binary
//! defines the C library's functions itself. All that their unsafe code relies on is that the caller
//! passes valid strings.
//!
//! A file can also be changed by other functions, or by a direct system call as in `tempfile`'s
//! `persist`. Since Linux 6.2, Landlock makes the kernel refuse those outside of the folder.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn, reason = "defines functions of the C library")]

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::fs::{self, File};
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering::Relaxed};
use std::{env, io, mem, ptr};

use libc::{AT_FDCWD, mode_t};

use super::caveats::Fact;
use super::crash::skip;
use super::interpose::{Pointer, guard, is_in_test, original};

type Name = *const c_char;

/// Writing to this file changes nothing.
const NULL: &str = "/dev/null";

/// Landlock's rights to write and to truncate a file.
const FILE_RIGHTS: u64 = 1 << 1 | 1 << 14;

/// These include its rights to create, remove and move files of any kind, which are bits 4 to 13.
const FOLDER_RIGHTS: u64 = FILE_RIGHTS | 0x3ff0;

/// Linux's `landlock_path_beneath_attr`.
#[repr(C, packed)]
struct Rule {
    rights: u64,
    descriptor: c_int,
}

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

static HAS_WRITTEN: AtomicBool = AtomicBool::new(false);

/// Creates the folder, and makes it the one that `env::temp_dir` returns. It is inside the test's
/// own `TMPDIR`, which the command removes afterwards.
pub(super) fn prepare() -> io::Result<()> {
    let outer = env::temp_dir();
    fs::create_dir_all(&outer)?;
    let folder = outer.canonicalize()?.join("interleave-run");
    // SAFETY: the process runs a single test. Its other threads only wait for this one.
    unsafe { env::set_var("TMPDIR", &folder) };
    FOLDER.get_or_init(|| folder);
    clear()?;
    forbid_other_writes(&outer)
}

/// Makes the kernel refuse changes outside of `folder`, for this thread and all that it starts.
fn forbid_other_writes(folder: &Path) -> io::Result<()> {
    const PATH_BENEATH: usize = 1;
    let check = |result| if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) };
    // SAFETY: the arguments are as in landlock(7), and the pointers outlive their calls. Nothing
    // else owns the new descriptor.
    unsafe {
        let rights = FOLDER_RIGHTS;
        let size = size_of_val(&rights);
        let created = libc::syscall(libc::SYS_landlock_create_ruleset, &raw const rights, size, 0);
        let Ok(ruleset) = check(created) else { return Ok(()) }; // The kernel lacks it.
        let _owner = OwnedFd::from_raw_fd(ruleset as c_int);
        for (path, rights) in [(folder, FOLDER_RIGHTS), (Path::new(NULL), FILE_RIGHTS)] {
            let file = File::open(path)?;
            let rule = Rule { rights, descriptor: file.as_raw_fd() };
            let add_rule = libc::SYS_landlock_add_rule;
            check(libc::syscall(add_rule, ruleset, PATH_BENEATH, &raw const rule, 0))?;
        }
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize);
        check(libc::syscall(libc::SYS_landlock_restrict_self, ruleset, 0))?;
    }
    Ok(())
}

/// Removes what an earlier run has left in the folder.
pub(super) fn clear() -> io::Result<()> {
    let folder = FOLDER.get().expect("`prepare` was called");
    if fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none()) {
        return Ok(());
    }
    if folder.exists() && fs::remove_dir_all(folder).is_err() {
        // The test has made a folder read-only.
        Command::new("chmod").args(["-R", "u+rwx"]).arg(folder).status()?;
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir(folder)
}

/// Returns whether a run in this process has written to the folder.
pub(super) fn has_written() -> bool {
    HAS_WRITTEN.load(Relaxed)
}

guard! {
    // These four are variadic, which on Linux passes integers exactly as fixed arguments.
    fn open(name: Name, flags: c_int, mode: mode_t) => check_open(&path(name), flags);
    fn open64(name: Name, flags: c_int, mode: mode_t) => check_open(&path(name), flags);
    fn openat(at: c_int, name: Name, flags: c_int, mode: mode_t) =>
        check_open(&path_at(at, name), flags);
    fn openat64(at: c_int, name: Name, flags: c_int, mode: mode_t) =>
        check_open(&path_at(at, name), flags);

    fn mkdir(name: Name, mode: mode_t) => check_new(&path(name));
    fn mkdirat(at: c_int, name: Name, mode: mode_t) => check_new(&path_at(at, name));
    fn rmdir(name: Name) => check(&[path(name)]);
    fn unlink(name: Name) => check(&[path(name)]);
    fn unlinkat(at: c_int, name: Name, flags: c_int) => check(&[path_at(at, name)]);
    fn rename(from: Name, to: Name) => check(&[path(from), path(to)]);
    fn renameat(from_at: c_int, from: Name, to_at: c_int, to: Name) =>
        check(&[path_at(from_at, from), path_at(to_at, to)]);
    fn linkat(from_at: c_int, from: Name, to_at: c_int, to: Name, flags: c_int) =>
        check(&[path_at(from_at, from), path_at(to_at, to)]);
    fn symlink(target: Name, link: Name) => check(&[path(link)]);

    // Landlock does not cover a file's mode, owner and times.
    fn chmod(name: Name, mode: mode_t) => check_target(&path(name));
    fn chown(name: Name, user: u32, group: u32) => check_target(&path(name));
    fn lchown(name: Name, user: u32, group: u32) => check(&[path(name)]);
    fn fchmod(file: c_int, mode: mode_t) => check_descriptor(file);
    fn fchown(file: c_int, user: u32, group: u32) => check_descriptor(file);
    fn futimens(file: c_int, times: Pointer) => check_descriptor(file);
}

/// Returns the path of a name. A relative one starts with `.`, so that it has a parent.
unsafe fn path(name: Name) -> PathBuf {
    Path::new(".").join(OsStr::from_bytes(CStr::from_ptr(name).to_bytes()))
}

/// Returns the path of a name that is relative to the folder with the descriptor `at`.
unsafe fn path_at(at: c_int, name: Name) -> PathBuf {
    if at == AT_FDCWD {
        path(name)
    } else {
        Path::new(&format!("/proc/self/fd/{at}")).join(path(name))
    }
}

fn check_open(path: &Path, flags: c_int) {
    if flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) != libc::O_RDONLY {
        check_target(path);
    }
}

/// Checks the file that `path` leads to, which is another one if it is a link.
fn check_target(path: &Path) {
    match path.canonicalize() {
        Ok(target) if target == Path::new(NULL) => {}
        Ok(target) => check(&[target]),
        Err(_) if path.is_symlink() => skip("it writes through a link to a missing file"),
        Err(_) => check(&[path]),
    }
}

fn check_descriptor(file: c_int) {
    if let Ok(path) = fs::read_link(format!("/proc/self/fd/{file}")) {
        check(&[path]);
    }
}

/// Creating a folder that exists changes nothing, and `create_dir_all` tries it.
fn check_new(path: &Path) {
    if !path.exists() {
        check(&[path]);
    }
}

/// Skips the test unless all of these paths are in the folder.
fn check(paths: &[impl AsRef<Path>]) {
    let folder = FOLDER.get().expect("`prepare` was called");
    for path in paths.iter().map(AsRef::as_ref) {
        // The last part need not exist, and is not followed if it is a link.
        let resolved = match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) => parent.canonicalize().map(|parent| parent.join(name)),
            _ => path.canonicalize(),
        };
        // A path that cannot be resolved makes the call fail.
        if let Ok(path) = resolved
            && !path.starts_with(folder)
        {
            skip(&format!("it writes to {}, outside of its temporary folder", path.display()));
        }
    }
    HAS_WRITTEN.store(true, Relaxed);
    Fact::WroteFile.note();
}
