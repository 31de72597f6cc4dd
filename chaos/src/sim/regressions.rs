/// Seeds that once found a bug, with a description of each bug. They run first in every batch.
pub const REGRESSIONS: [(u64, &str); 6] = [
    (
        54,
        "an instance was requested beyond the target after a replacement was rejected for a \
         quarantined GPU",
    ),
    (182, "an instance drained for an unhealthy verdict was kept after a healthy report"),
    (277, "a replacement was launched for an instance that had just failed"),
    (1178, "an instance with an unhealthy verdict stayed drained when its pool needed it again"),
    (
        1381,
        "an instance was requested beyond the target, based on a plan made before a replacement \
         was canceled",
    ),
    (4193, "a replacement for a surplus instance was launched and terminated in an endless loop"),
];
