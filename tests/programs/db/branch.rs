// SPDX-License-Identifier: Apache-2.0

/// Removes a child from a branch page, and packs the rest without gaps as bbolt would.
pub fn remove_child(page: &mut [u8], removed: usize) {
    let old = page.to_vec();
    let number = |at: usize| usize::from(u16::from_le_bytes([old[at], old[at + 1]]));
    let kept = number(10) - 1;
    page[10..12].copy_from_slice(&(kept as u16).to_le_bytes());
    page[16..].fill(0);
    let mut end = 16 + 16 * kept;
    for index in 0..kept {
        let to = 16 + 16 * index;
        let from = if index < removed { to } else { to + 16 };
        // An element locates its key relative to itself.
        let key = &old[from + number(from)..][..number(from + 4)];
        page[to..to + 4].copy_from_slice(&((end - to) as u32).to_le_bytes());
        page[to + 4..to + 16].copy_from_slice(&old[from + 4..from + 16]);
        page[end..end + key.len()].copy_from_slice(key);
        end += key.len();
    }
}
