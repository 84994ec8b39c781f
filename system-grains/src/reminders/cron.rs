//! Cron text in a time zone. The zones are compiled in, so all nodes of one build agree on them.

use serde::{Deserialize, Serialize};

/// As a grain has written it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cron {
    pub text: String,
    pub zone: String,
}

impl Cron {
    /// Refuses what would be read otherwise than its writer means. Only for new reminders: stored ones go on.
    pub fn checked(&self) -> Result<&Self, String> {
        let Self { text, zone } = self;
        if zone.eq_ignore_ascii_case("Etc/Unknown") {
            return Err(format!("{zone:?} is no time zone; write its IANA name, or \"UTC\""));
        }
        let fields: Vec<_> = text.split_whitespace().rev().collect();
        let units =
            [("weekdays", 7), ("months", 12), ("days", 31), ("hours", 24), ("minutes", 60), ("seconds", 60)];
        for (field, (unit, size)) in fields.iter().zip(units) {
            let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u64>().ok());
            if let Some(step) = steps.find(|step| *step > size) {
                return Err(format!(
                    "{text:?} does not mean every {step} {unit}: a step begins anew after {size}; use Schedule::every"
                ));
            }
        }
        // The number behind `#` or `/` is no weekday.
        let has_number =
            |part: &str| part.split(['#', '/']).take(1).any(|day| day.contains(|c: char| c.is_ascii_digit()));
        if text.contains('?') && fields.first().is_some_and(|weekdays| weekdays.split(',').any(has_number)) {
            return Err(format!(
                "{text:?} looks like Quartz, whose 1 is Sunday, while here it is Monday; write the weekday's name, as in MON"
            ));
        }
        Ok(self)
    }

    /// Its times after `from_ms`, in milliseconds since 1970. An error says what to write instead.
    #[cfg(feature = "cron")]
    pub fn times(&self, from_ms: u64) -> Result<impl Iterator<Item = u64>, String> {
        use croner::parser::{CronParser, FixedTimeRule, Year};
        /// The search ends after so many years. The 29th of February falls on every weekday in that time.
        const YEARS: i16 = 40;

        let Self { text, zone } = self;
        // `30 2,14 * * *` names fixed times too, as in Vixie's cron: a change of the clocks neither drops nor doubles one.
        let parser = CronParser::builder().year(Year::Disallowed).fixed_time_rule(FixedTimeRule::NoWildcard);
        let mut cron = parser.sloppy_ranges(true).build().parse(text).map_err(|e| {
            format!("{text:?} is no cron text ({e}); write minute, hour, day, month and weekday, as in \"0 6 * * MON\"")
        })?;
        let zone = jiff::tz::TimeZoneDatabase::bundled().get(zone).map_err(|_| {
            format!("{zone:?} is no time zone; write its IANA name, as in \"Europe/Berlin\" or \"UTC\"")
        })?;
        let from = jiff::Timestamp::from_second((from_ms / 1000).cast_signed()).map_err(|e| e.to_string())?;
        let from = from.to_zoned_datetime(zone);
        let years = CronParser::new().parse(&format!("* * * * * * {}-{}", from.year(), from.year() + YEARS));
        cron.pattern.years = years.map_err(|e| e.to_string())?.pattern.years;
        let mut last = from;
        Ok(std::iter::from_fn(move || {
            last = cron.find_next_occurrence(&last, false).ok()?;
            u64::try_from(last.timestamp().as_millisecond()).ok()
        }))
    }

    #[cfg(not(feature = "cron"))]
    pub fn times(&self, _from_ms: u64) -> Result<std::iter::Empty<u64>, String> {
        Err("this node cannot read cron text; build all workers with the feature `cron` of millet-lite"
            .into())
    }
}

#[cfg(feature = "cron")]
#[cfg(test)]
mod tests {
    use super::*;

    /// The next three times, in UTC.
    fn after(text: &str, zone: &str, from: &str) -> Vec<String> {
        let cron = Cron { text: text.into(), zone: zone.into() };
        let from = from.parse::<jiff::Timestamp>().unwrap().as_millisecond().cast_unsigned();
        let shown = |ms: u64| jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap().to_string();
        cron.times(from).unwrap().take(3).map(shown).collect()
    }

    #[test]
    fn a_fixed_time_comes_once_on_the_days_when_clocks_change() {
        let spring = ["2027-03-27T01:30:00Z", "2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"];
        assert_eq!(after("30 2 * * *", "Europe/Berlin", "2027-03-27T00:00:00Z"), spring);
        let autumn = ["2027-10-31T00:30:00Z", "2027-10-31T13:30:00Z", "2027-11-01T01:30:00Z"];
        assert_eq!(after("30 2,14 * * *", "Europe/Berlin", "2027-10-31T00:00:00Z"), autumn);
    }

    #[test]
    fn a_time_within_a_second_has_the_next_whole_one_after_it() {
        let next = after("* * * * * *", "UTC", "2027-01-01T00:00:00.999Z");
        assert_eq!(next, ["2027-01-01T00:00:01Z", "2027-01-01T00:00:02Z", "2027-01-01T00:00:03Z"]);
    }

    #[test]
    fn a_text_that_means_something_else_is_refused() {
        let checked = |text: &str, zone: &str| Cron { text: text.into(), zone: zone.into() }.checked().err();
        for (text, advice) in [
            ("0 0 9 ? * 2", "MON"),
            ("0 15 10 ? * 6L", "MON"),
            ("*/90 * * * *", "Schedule::every"),
            ("0 */36 * * *", "Schedule::every"),
            ("5,*/61 * * * * *", "Schedule::every"),
            ("0 0 */45 * *", "Schedule::every"),
        ] {
            assert!(checked(text, "UTC").is_some_and(|why| why.contains(advice)), "{text}");
        }
        for text in ["0 0 9 ? * MON#2", "0 0 9 1 * ?", "0 9 * * 2", "*/60 */24 * * *"] {
            assert_eq!(checked(text, "UTC"), None, "{text}");
        }
        assert!(checked("0 9 * * *", "Etc/Unknown").is_some());
        assert_eq!(after("0/15 * * * *", "UTC", "2027-01-01T00:01:00Z")[0], "2027-01-01T00:15:00Z");
    }

    #[test]
    fn a_search_looks_forty_years_ahead() {
        assert_eq!(after("0 0 30 2 *", "UTC", "2027-01-01T00:00:00Z"), [""; 0]);
        let leap_mondays = after("0 0 29 2 +MON", "UTC", "2027-01-01T00:00:00Z");
        assert_eq!(leap_mondays, ["2044-02-29T00:00:00Z"]);
    }
}
