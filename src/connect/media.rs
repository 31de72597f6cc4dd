use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};

use super::methods::Shape;

/// The encoding of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Codec {
    /// Binary protobuf.
    Proto,
    /// The JSON mapping of protobuf.
    Json,
}

impl Codec {
    /// Returns the codec with the Connect name `name`, if it is supported.
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "proto" => Some(Self::Proto),
            "json" => Some(Self::Json),
            _ => None,
        }
    }

    pub(super) fn unary_content_type(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Proto => "application/proto",
            Self::Json => "application/json",
        })
    }

    pub(super) fn stream_content_type(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Proto => "application/connect+proto",
            Self::Json => "application/connect+json",
        })
    }
}

/// The protocol and codec that a request's content type selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Media {
    /// gRPC with binary protobuf.
    Grpc,
    /// gRPC-Web, with the content type normalized for tonic-web.
    GrpcWeb(&'static str),
    /// A unary Connect call.
    Unary(Codec),
    /// A streaming Connect call.
    Stream(Codec),
    /// An unsupported or missing content type.
    Other,
}

impl Media {
    pub(super) fn of(headers: &HeaderMap) -> Self {
        let Some(value) = headers.get(CONTENT_TYPE) else {
            return Self::Other;
        };
        // The two most common content types are matched without parsing.
        match value.as_bytes() {
            b"application/grpc" => Self::Grpc,
            b"application/proto" => Self::Unary(Codec::Proto),
            _ => value.to_str().map_or(Self::Other, Self::parse),
        }
    }

    fn parse(text: &str) -> Self {
        let (essence, parameters) = text.split_once(';').unwrap_or((text, ""));
        let media = match essence.trim().to_ascii_lowercase().as_str() {
            "application/grpc" | "application/grpc+proto" => Self::Grpc,
            "application/grpc-web" => Self::GrpcWeb("application/grpc-web"),
            "application/grpc-web+proto" => Self::GrpcWeb("application/grpc-web+proto"),
            "application/grpc-web-text" => Self::GrpcWeb("application/grpc-web-text"),
            "application/grpc-web-text+proto" => Self::GrpcWeb("application/grpc-web-text+proto"),
            "application/proto" => Self::Unary(Codec::Proto),
            "application/json" => Self::Unary(Codec::Json),
            "application/connect+proto" => Self::Stream(Codec::Proto),
            "application/connect+json" => Self::Stream(Codec::Json),
            _ => Self::Other,
        };
        match media {
            Self::Unary(Codec::Json) | Self::Stream(Codec::Json) if !is_utf8(parameters) => {
                Self::Other
            }
            Self::Grpc
            | Self::GrpcWeb(_)
            | Self::Unary(Codec::Proto | Codec::Json)
            | Self::Stream(Codec::Proto | Codec::Json)
            | Self::Other => media,
        }
    }
}

/// Returns whether the content type parameters are compatible with UTF-8, the only charset
/// supported for JSON.
fn is_utf8(parameters: &str) -> bool {
    parameters.split(';').all(|parameter| {
        let Some((name, value)) = parameter.split_once('=') else {
            return true;
        };
        let value = value.trim().trim_matches('"');
        !name.trim().eq_ignore_ascii_case("charset")
            || value.eq_ignore_ascii_case("utf-8")
            || value.eq_ignore_ascii_case("utf8")
    })
}

/// Returns the content types that a method accepts, for the `accept-post` header.
pub(super) fn accept_post(shape: Shape) -> HeaderValue {
    HeaderValue::from_static(match shape {
        Shape::Unary => {
            "application/grpc, application/grpc+proto, application/grpc-web, \
             application/grpc-web+proto, application/grpc-web-text, \
             application/grpc-web-text+proto, application/json, application/proto"
        }
        Shape::ServerStreaming => {
            "application/connect+json, application/connect+proto, application/grpc, \
             application/grpc+proto, application/grpc-web, application/grpc-web+proto, \
             application/grpc-web-text, application/grpc-web-text+proto"
        }
        Shape::ClientStreaming => "application/grpc, application/grpc+proto",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_type_selects_protocol_and_codec() {
        let cases = [
            ("application/grpc", Media::Grpc),
            ("application/grpc+proto", Media::Grpc),
            ("application/grpc+json", Media::Other),
            ("application/grpc-web+proto", Media::GrpcWeb("application/grpc-web+proto")),
            ("application/json", Media::Unary(Codec::Json)),
            ("application/json; charset=utf-8", Media::Unary(Codec::Json)),
            ("Application/JSON;charset=\"UTF-8\"", Media::Unary(Codec::Json)),
            ("application/json; charset=latin1", Media::Other),
            ("application/proto; a=b", Media::Unary(Codec::Proto)),
            ("application/connect+json", Media::Stream(Codec::Json)),
            ("application/connect+proto", Media::Stream(Codec::Proto)),
            ("text/plain", Media::Other),
            ("", Media::Other),
        ];
        for (text, expected) in cases {
            let mut headers = HeaderMap::new();
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(text));
            assert_eq!(Media::of(&headers), expected, "{text}");
        }
        assert_eq!(Media::of(&HeaderMap::new()), Media::Other);
    }
}
