use navarch_proto::api::CostInfo;

use crate::output::{Cell, Column, Record};

impl Record for CostInfo {
    const MESSAGE: &'static str = "navarch.CostInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::always("Spent"),
        Column::always("An hour"),
        Column::always("Machines"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<Cell> {
        vec![
            self.name.as_str().into(),
            dollars(self.dollars).into(),
            self.dollars_an_hour.map(dollars).unwrap_or_default().into(),
            self.dollars_an_hour.map(|_| self.machines.to_string()).unwrap_or_default().into(),
        ]
    }
}

/// `$1,234.50`
pub(crate) fn dollars(amount: f64) -> String {
    let text = format!("{amount:.2}");
    let (whole, cents) = text.split_once('.').unwrap_or((&text, "00"));
    let digits = whole.len();
    let mut grouped = String::new();
    for (place, digit) in whole.chars().enumerate() {
        if place > 0 && (digits - place).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    format!("${grouped}.{cents}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it a million would be read as a hundred thousand.
    #[test]
    fn thousands_are_apart() {
        for (amount, text) in [
            (0.0, "$0.00"),
            (999.995, "$1,000.00"),
            (1_234_567.891, "$1,234,567.89"),
            (123.4, "$123.40"),
        ] {
            assert_eq!(dollars(amount), text);
        }
    }
}
