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
        let known_part = |amount: f64| match self.machines_without_price {
            0 => dollars(amount),
            _ if amount > 0.0 => format!("over {}", dollars(amount)),
            _ => "unknown".to_owned(),
        };
        vec![
            self.name.as_str().into(),
            known_part(self.dollars).into(),
            self.dollars_an_hour.map(known_part).unwrap_or_default().into(),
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
    fn cost_of_machines_without_a_price_is_not_shown_as_zero() {
        let cost = CostInfo {
            dollars: 5.0,
            dollars_an_hour: Some(0.0),
            machines: 1,
            machines_without_price: 1,
            ..CostInfo::default()
        };
        assert_eq!(cost.cells(0)[1..3], ["over $5.00".into(), "unknown".into()]);
    }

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
