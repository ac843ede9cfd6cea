//! Draws a bar chart as SVG.

use std::fmt::Write as _;

use super::{results::Spread, table::grouped};

/// Panels of horizontal bars, which compare one or two servers.
pub(super) struct Chart {
    /// The servers, in the order of the bars of a group.
    pub(super) names: Vec<String>,
    pub(super) caption: String,
    pub(super) panels: Vec<Panel>,
}

/// Groups of bars with a common scale, which starts at zero.
pub(super) struct Panel {
    pub(super) title: String,
    pub(super) groups: Vec<Group>,
}

pub(super) struct Group {
    pub(super) label: String,
    /// The value of each server, if it was measured.
    pub(super) bars: [Option<Spread>; 2],
}

// Lengths in pixels.
const MARGIN: f64 = 20.0;
const LINE: f64 = 28.0;
const GAP: f64 = 6.0;
const BAR: f64 = 16.0;
const GROUP: f64 = 2.0 * BAR + 14.0;
/// A panel has the labels of the groups, the longest bar, and its value.
const LABEL_WIDTH: f64 = 88.0;
const BAR_WIDTH_MAX: f64 = 250.0;
const PANEL_WIDTH: f64 = LABEL_WIDTH + BAR_WIDTH_MAX + 72.0;
const LEGEND_WIDTH: f64 = 100.0;

const COLUMNS: usize = 2;

/// The chart has its own background, because the page around an image does not always use the
/// colour scheme that the image sees. Blue and orange also differ for colour-blind readers.
const STYLE: &str = "
text { font: 13px system-ui, sans-serif; fill: #1f2328; dominant-baseline: central }
.title { font-size: 15px; font-weight: 600 }
.label { text-anchor: end }
.page { fill: #ffffff }
.axis { stroke: #8c959f }
.range { stroke: #1f2328 }
.server0 { fill: #4c93e8 }
.server1 { fill: #e3a04f }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #161b22 }
  .range { stroke: #e6edf3 }
  .server0 { fill: #3578d0 }
  .server1 { fill: #b8772a }
}
";

/// Returns the SVG document.
pub(super) fn render(chart: &Chart) -> String {
    let mut canvas = Canvas::default();
    let mut y = MARGIN + LINE / 2.0;
    for (server, name) in chart.names.iter().enumerate() {
        let x = MARGIN + server as f64 * LEGEND_WIDTH;
        canvas.bar(server, x, y, BAR);
        canvas.text("name", x + BAR + GAP, y, name);
    }
    y += LINE + GAP;
    for row in chart.panels.chunks(COLUMNS) {
        for (column, panel) in row.iter().enumerate() {
            canvas.panel(panel, MARGIN + column as f64 * PANEL_WIDTH, y);
        }
        let groups = row.iter().map(|panel| panel.groups.len()).max();
        y += groups.unwrap_or(0) as f64 * GROUP + 1.5 * LINE;
    }
    canvas.text("caption", MARGIN, y, &chart.caption);
    let width = 2.0 * MARGIN + COLUMNS as f64 * PANEL_WIDTH;
    let height = y + LINE / 2.0 + MARGIN;
    let title = escaped(&format!("Throughput of {}", chart.names.join(" and ")));
    let body = canvas.0;
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img">
<title>{title}</title>
<style>{STYLE}</style>
<rect class="page" width="{width}" height="{height}" rx="8"/>
{body}</svg>
"#
    )
}

/// SVG elements, one on each line. `y` is always the middle of a text or a bar.
#[derive(Default)]
struct Canvas(String);

impl Canvas {
    fn panel(&mut self, panel: &Panel, x: f64, y: f64) {
        self.text("title", x, y, &panel.title);
        let spreads = panel.groups.iter().flat_map(|group| group.bars).flatten();
        let largest = spreads.map(|spread| spread.max).fold(1.0, f64::max);
        let (zero, top) = (x + LABEL_WIDTH, y + LINE / 2.0);
        for (index, group) in panel.groups.iter().enumerate() {
            let middle = top + (index as f64 + 0.5) * GROUP;
            self.text("label", zero - GAP, middle, &group.label);
            for (server, spread) in group.bars.into_iter().enumerate() {
                let Some(spread) = spread else { continue };
                let y = middle + (server as f64 - 0.5) * (BAR + 2.0);
                let values = [spread.median, spread.min, spread.max];
                let [median, min, max] = values.map(|value| value / largest * BAR_WIDTH_MAX);
                self.bar(server, zero, y, median);
                if min < max {
                    self.range(zero + min, zero + max, y);
                }
                self.text("value", zero + max + GAP, y, &grouped(spread.median));
            }
        }
        let height = panel.groups.len() as f64 * GROUP;
        let _ = writeln!(self.0, r#"<path class="axis" d="M{zero} {top}v{height}"/>"#);
    }

    fn bar(&mut self, server: usize, x: f64, y: f64, width: f64) {
        let top = y - BAR / 2.0;
        let _ = writeln!(
            self.0,
            r#"<rect class="server{server}" x="{x}" y="{top}" width="{width:.1}" height="{BAR}"/>"#
        );
    }

    /// Draws a line with a tick at each end.
    fn range(&mut self, from: f64, to: f64, y: f64) {
        let _ = writeln!(
            self.0,
            r#"<path class="range" d="M{from:.1} {y}m0 -3v6m0 -3H{to:.1}m0 -3v6" fill="none"/>"#
        );
    }

    fn text(&mut self, class: &str, x: f64, y: f64, text: &str) {
        let text = escaped(text);
        let _ = writeln!(
            self.0,
            r#"<text class="{class}" x="{x:.1}" y="{y}">{text}</text>"#
        );
    }
}

/// Returns a text as the content of an element. XML cannot represent most control characters.
fn escaped(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace(char::is_control, " ");
    text.replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Draws one group with the values of each round.
    fn draw(peer: &str, values: [&[f64]; 2]) -> String {
        let group = Group {
            label: "1 client".to_owned(),
            bars: values.map(|values| Spread::of(values.iter().copied())),
        };
        render(&Chart {
            names: vec!["Quorate".to_owned(), peer.to_owned()],
            caption: String::new(),
            panels: vec![Panel {
                title: "Puts".to_owned(),
                groups: vec![group],
            }],
        })
    }

    /// Returns the elements of a class.
    fn elements<'a>(svg: &'a str, class: &str) -> Vec<&'a str> {
        let class = format!(r#"class="{class}""#);
        svg.lines().filter(|line| line.contains(&class)).collect()
    }

    #[test]
    fn bars_show_medians_and_lines_show_ranges_on_one_scale() {
        let svg = draw("etcd", [&[1000.0, 2500.0, 2000.0], &[500.0]]);
        // The first rectangle of a server is in the legend.
        assert!(elements(&svg, "server0")[1].contains(r#"width="200.0""#));
        assert!(elements(&svg, "server1")[1].contains(r#"width="50.0""#));
        let [range] = elements(&svg, "range")[..] else {
            panic!("a single value has no range: {svg}");
        };
        let [from, to] = [100.0, 250.0].map(|length| MARGIN + LABEL_WIDTH + length);
        assert!(range.contains(&format!("M{from:.1} ")), "{range}");
        assert!(range.contains(&format!("H{to:.1}m")), "{range}");
        assert!(elements(&svg, "value")[0].contains(">2,000<"));
    }

    #[test]
    fn zero_has_an_empty_bar_and_a_missing_value_has_none() {
        let svg = draw("etcd", [&[0.0], &[]]);
        assert!(elements(&svg, "server0")[1].contains(r#"width="0.0""#));
        assert_eq!(elements(&svg, "server1").len(), 1);
        assert!(!svg.contains("NaN"), "{svg}");
    }

    #[test]
    fn texts_are_escaped() {
        let svg = draw("other <a>&\u{1}b", [&[1.0], &[1.0]]);
        // In the title of the image and in the legend.
        assert_eq!(svg.matches("other &lt;a&gt;&amp; b<").count(), 2, "{svg}");
    }
}
