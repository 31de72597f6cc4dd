use navarch_proto::api::CostInfo;

use crate::output::{Cell, Column, Record};

impl Record for CostInfo {
    const MESSAGE: &'static str = "navarch.CostInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::always("Spent"),
        Column::always("Cost per hour"),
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

/// Formats an amount in dollars, such as `$1,234.50`.
pub(crate) fn dollars(amount: f64) -> String {
    let text = format!("{amount:.2}");
    let (whole, cents) = text.split_once('.').unwrap_or((&text, "00"));
    let digits = whole.len();
    let mut grouped = String::new();
    for (index, digit) in whole.chars().enumerate() {
        if index > 0 && (digits - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    format!("${grouped}.{cents}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dollar_amounts_have_thousands_separators() {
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
