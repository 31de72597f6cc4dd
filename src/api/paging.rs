//! Pagination and enum filters for list methods. Lists are sorted by id, and a page token is the
//! last id of the previous page.

use prost::Message;
use tonic::Status;

/// The maximum response size in bytes. A larger unpaginated list is rejected before it hits the
/// transport limit.
const MAX_BYTES: usize = navarch_proto::frame::MAX_MESSAGE - 1024;
/// The encoding overhead of one element of a repeated field: a tag and a length.
const PER_ITEM: usize = 6;

/// Returns the next `size` items (all if `size` is 0) and the next page's token, which is empty on
/// the last page.
pub(super) fn page<T, M: Message>(
    items: impl Iterator<Item = T>,
    size: u32,
    id: impl Fn(&T) -> String,
    mut convert: impl FnMut(&T) -> M,
) -> Result<(Vec<M>, String), Status> {
    let limit = if size == 0 { usize::MAX } else { size as usize };
    let mut items = items.peekable();
    let mut page = Vec::new();
    let mut bytes = 0;
    let mut last = String::new();
    while page.len() < limit {
        let Some(item) = items.next() else { return Ok((page, String::new())) };
        let message = convert(&item);
        bytes += message.encoded_len() + PER_ITEM;
        if bytes > MAX_BYTES && size > 0 && !page.is_empty() {
            return Ok((page, last));
        }
        if bytes > MAX_BYTES {
            return Err(Status::resource_exhausted(format!(
                "the list is longer than {MAX_BYTES} bytes; request it in pages: set `page_size` \
                 and follow `next_page_token`"
            )));
        }
        last = id(&item);
        page.push(message);
    }
    Ok((page, if items.peek().is_some() { last } else { String::new() }))
}

/// Converts a filter's number to its enum value, or fails if the number is not a valid value.
pub(super) fn known_enum<E: TryFrom<i32>>(field: &str, value: i32) -> Result<E, Status> {
    E::try_from(value).map_err(|_| {
        Status::invalid_argument(format!(
            "{field} {value} is not a valid enum value; use 0 for no filter"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pages_of(count: u32, size: u32) -> Vec<Vec<u32>> {
        let mut pages = Vec::new();
        let mut token = String::new();
        loop {
            let after = token.parse().unwrap_or(0_u32);
            let (numbers, next) =
                page(after + 1..=count, size, ToString::to_string, |number| *number).unwrap();
            pages.push(numbers);
            if next.is_empty() {
                return pages;
            }
            token = next;
        }
    }

    #[test]
    fn pagination_returns_each_item_exactly_once() {
        assert_eq!(pages_of(5, 2), [vec![1, 2], vec![3, 4], vec![5]]);
        assert_eq!(pages_of(4, 2), [vec![1, 2], vec![3, 4]]);
        assert_eq!(pages_of(3, 0), [vec![1, 2, 3]]);
        assert_eq!(pages_of(0, 2), [Vec::<u32>::new()]);
    }

    #[test]
    fn oversized_list_error_suggests_pagination() {
        let big = || std::iter::repeat_n(vec![0_u8; 8 * 1024 * 1024], 9);
        let error = page(big(), 0, |_| String::new(), Clone::clone).unwrap_err();
        assert_eq!(error.code(), tonic::Code::ResourceExhausted);
        assert!(error.message().contains("page_size"));
    }
}
