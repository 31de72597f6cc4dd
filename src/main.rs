//! The `navarch` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;
// Cargo.toml explains these dependencies.
use num_traits as _;
use rand_core as _;

/// The fleet state consists of millions of small allocations. With mimalloc, a pass of all
/// controllers over 130,000 nodes takes half as long as with glibc's allocator, which walks its
/// free lists when many allocations are freed at once.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    navarch_cli::main(std::env::args_os())
}
