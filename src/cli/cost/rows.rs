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
        let known_part = |amount| cost_amount(self, amount);
        vec![
            self.name.as_str().into(),
            known_part(self.dollars).into(),
            self.dollars_an_hour.map(known_part).unwrap_or_default().into(),
            self.dollars_an_hour.map(|_| self.machines.to_string()).unwrap_or_default().into(),
        ]
    }
}

/// Formats one of the amounts of `cost`, and marks it if it is incomplete or an upper bound.
pub(crate) fn cost_amount(cost: &CostInfo, amount: f64) -> String {
    match (cost.machines_without_price, cost.is_upper_bound) {
        (0, false) => dollars(amount),
        (0, true) => format!("up to {}", dollars(amount)),
        (_, false) if amount > 0.0 => format!("over {}", dollars(amount)),
        (_, true) if amount > 0.0 => format!("up to {} + unknown", dollars(amount)),
        _ => "unknown".to_owned(),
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
    fn cost_at_the_on_demand_price_is_shown_as_an_upper_bound() {
        for (machines_without_price, text) in [(0, "up to $5.00"), (1, "up to $5.00 + unknown")] {
            let cost = CostInfo {
                dollars: 5.0,
                is_upper_bound: true,
                machines_without_price,
                ..CostInfo::default()
            };
            assert_eq!(cost.cells(0)[1].text(), text);
        }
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
