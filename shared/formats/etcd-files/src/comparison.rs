// SPDX-License-Identifier: Apache-2.0

//! The result of comparing two copies of the same data.

/// What every claim about data rests on, such as "intact", "verified", "caught up" or "healthy".
///
/// It has no conversion to `bool`, because a comparison that did not run would then pass for one that found
/// nothing. Match on it, and make the claim only for [`Comparison::Agrees`].
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison<Difference = ()> {
    Agrees,
    Differs(Difference),
    /// Holds the reason, as a clause that can follow "because".
    NotCompared(String),
}

impl<Difference> Comparison<Difference> {
    pub fn not_compared(reason: impl Into<String>) -> Self {
        Self::NotCompared(reason.into())
    }

    /// The result for two parts of the data together. A difference outranks a part that was not compared.
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (differs @ Self::Differs(_), _) | (_, differs @ Self::Differs(_)) => differs,
            (unknown @ Self::NotCompared(_), _) | (Self::Agrees, unknown) => unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Comparison::{self, Agrees, Differs};

    #[test]
    fn the_whole_agrees_only_if_every_part_does() {
        let unknown = || Comparison::<u8>::not_compared("it did not answer");
        assert_eq!(Comparison::<u8>::Agrees.and(Agrees), Agrees);
        assert_eq!(Agrees.and(unknown()), unknown());
        assert_eq!(unknown().and(Agrees), unknown());
        assert_eq!(unknown().and(Differs(1)), Differs(1));
        assert_eq!(Differs(1).and(unknown()), Differs(1));
    }
}
