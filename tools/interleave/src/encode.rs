//! Implements borsh's traits for the types that a forked run sends to its parent.
//!
//! Borsh's derive macros do the same, but would add a dozen crates to every user's first build.

/// Takes a struct's name and fields, or `enum`, its name, and its variants with their fields. The
/// fields of a tuple variant are written as `0: name`.
///
/// ```text
/// encode!(Switch { from, nth, to });
/// encode!(enum Ending { Passed, Failed { 0: message } });
/// ```
///
/// A struct is encoded as its fields in the given order, and a variant as its name and its fields.
macro_rules! encode {
    ($type:ident { $($field:ident),* $(,)? }) => {
        impl borsh::BorshSerialize for $type {
            fn serialize<W: std::io::Write>(&self, writer: &mut W) -> std::io::Result<()> {
                $(borsh::BorshSerialize::serialize(&self.$field, writer)?;)*
                Ok(())
            }
        }

        impl borsh::BorshDeserialize for $type {
            fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
                Ok(Self { $($field: borsh::BorshDeserialize::deserialize_reader(reader)?),* })
            }
        }
    };
    (enum $type:ident { $($variant:ident $({ $($field:tt: $value:ident),* })?),* $(,)? }) => {
        impl borsh::BorshSerialize for $type {
            fn serialize<W: std::io::Write>(&self, writer: &mut W) -> std::io::Result<()> {
                match self {
                    $(Self::$variant { $($($field: $value),*)? } => {
                        borsh::to_writer(writer, &(stringify!($variant), $($($value),*)?))
                    })*
                }
            }
        }

        impl borsh::BorshDeserialize for $type {
            fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
                let variant: String = borsh::BorshDeserialize::deserialize_reader(reader)?;
                match variant.as_str() {
                    $(stringify!($variant) => Ok(Self::$variant {
                        $($($field: borsh::BorshDeserialize::deserialize_reader(reader)?),*)?
                    }),)*
                    _ => Err(std::io::ErrorKind::InvalidData.into()),
                }
            }
        }
    };
}

pub(crate) use encode;
