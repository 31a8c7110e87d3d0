//! What a later build adds to a row or a command of an earlier one.
//!
//! Postcard has no names and no ends: whoever puts a field into a struct makes all bytes behind it mean something else. So
//! the old struct stays as it is, and what is new follows it: `Grown<Old, New>` where `Old` stood. While the new part is at
//! its default nothing is written for it, and both builds write and read the same bytes. That holds where the value is the
//! last thing in its row or command, and nowhere else: a reader knows that the new part is absent by the end of the bytes.
//!
//! What else grows: commands and replies by new variants at the end, rows by new tables.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Comes before the new part. A reader finds it, or the end.
const MARK: u8 = 1;

/// A struct, and what was added to it later.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grown<T, N> {
    /// What was there from the first.
    pub first: T,
    /// What came later.
    pub new: N,
}

impl<T, N: Default> From<T> for Grown<T, N> {
    fn from(first: T) -> Self {
        Self { first, new: N::default() }
    }
}

impl<T: Serialize, N: Serialize + Default + PartialEq> Serialize for Grown<T, N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let has_grown = self.new != N::default();
        let mut parts = serializer.serialize_tuple(if has_grown { 3 } else { 1 })?;
        parts.serialize_element(&self.first)?;
        if has_grown {
            parts.serialize_element(&MARK)?;
            parts.serialize_element(&self.new)?;
        }
        parts.end()
    }
}

impl<'de, T: Deserialize<'de>, N: Deserialize<'de> + Default> Deserialize<'de> for Grown<T, N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(3, Parts(PhantomData))
    }
}

struct Parts<T, N>(PhantomData<(T, N)>);

impl<'de, T: Deserialize<'de>, N: Deserialize<'de> + Default> Visitor<'de> for Parts<T, N> {
    type Value = Grown<T, N>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a struct and what was added to it")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Self::Value, A::Error> {
        let first = parts.next_element()?.ok_or_else(|| A::Error::invalid_length(0, &self))?;
        // One byte cannot be read for one reason alone: there is none.
        match parts.next_element::<u8>() {
            Err(_) | Ok(None) => Ok(Grown { first, new: N::default() }),
            Ok(Some(MARK)) => {
                let new = parts.next_element()?.ok_or_else(|| A::Error::invalid_length(2, &self))?;
                Ok(Grown { first, new })
            }
            Ok(Some(_)) => Err(A::Error::custom("what follows is of a later version")),
        }
    }
}

/// A field that came later, the last one of a struct that is itself the last thing in its row or message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Later<T>(pub T);

impl<T: Serialize + Default + PartialEq> Serialize for Later<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut parts = serializer.serialize_tuple(2)?;
        if self.0 != T::default() {
            parts.serialize_element(&MARK)?;
            parts.serialize_element(&self.0)?;
        }
        parts.end()
    }
}

impl<'de, T: Deserialize<'de> + Default> Deserialize<'de> for Later<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        /// What was there from the first, before a field: nothing.
        #[derive(Deserialize)]
        struct Nothing {}
        let Grown { first: Nothing {}, new } = Grown::deserialize(deserializer)?;
        Ok(Self(new))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_that_came_later_is_absent_from_old_bytes_and_from_new_ones_at_its_default() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Now {
            first: u64,
            later: Later<Vec<u8>>,
        }
        let old = postcard::to_vec(&(7u64,)).unwrap();
        let read: Now = postcard::from_bytes(&old).unwrap();
        assert_eq!(read, Now { first: 7, later: Later::default() });
        assert_eq!(postcard::to_vec(&read).unwrap(), old);
        let grown = Now { first: 7, later: Later(vec![1, 2]) };
        assert_eq!(postcard::from_bytes::<Now>(&postcard::to_vec(&grown).unwrap()).unwrap(), grown);
    }

    type Old = (u64, String);
    type New = Grown<Old, (u32, Option<bool>)>;

    fn old() -> Old {
        (7, "seven".to_owned())
    }

    #[test]
    fn old_bytes_are_read_and_written_while_nothing_is_new() {
        let bytes = postcard::to_vec(&old()).unwrap();
        let read: New = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(read, New::from(old()));
        assert_eq!(postcard::to_vec(&read).unwrap(), bytes);
    }

    #[test]
    fn what_is_new_comes_back_and_a_cut_or_unknown_rest_is_refused() {
        let grown = New { first: old(), new: (300, Some(true)) };
        let bytes = postcard::to_vec(&grown).unwrap();
        assert_eq!(postcard::from_bytes::<New>(&bytes).unwrap(), grown);
        let first = postcard::to_vec(&old()).unwrap().len();
        for end in first + 1..bytes.len() {
            assert!(postcard::from_bytes::<New>(&bytes[..end]).is_err(), "cut at {end}");
        }
        let mut later = bytes;
        later[first] = 2;
        assert!(postcard::from_bytes::<New>(&later).is_err());
    }
}
