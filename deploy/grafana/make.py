"""Prints the dashboard for Grafana. It is built with Grafana's own library (requirements.txt), which holds it to the schema.

python3 deploy/grafana/make.py | tee deploy/grafana/bravo.json > deploy/helm/bravo/files/bravo.json
"""

import json

from grafana_foundation_sdk.builders import common, dashboard, prometheus, stat, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import common as options
from grafana_foundation_sdk.models import dashboard as model
from panels import FIGURES, ROWS, Chart, Figure

SOURCE = model.DataSourceRef(type_val="prometheus", uid="${datasource}")
COLUMNS = 24


def choice(label: str, metric: str, many: bool) -> dashboard.QueryVariable:
    """A menu of the values of a label."""
    menu = dashboard.QueryVariable(label).label(label.capitalize()).datasource(SOURCE)
    menu.query(f"label_values({metric}, {label})").sort(model.VariableSort.ALPHABETICAL_ASC)
    menu.refresh(model.VariableRefresh.ON_TIME_RANGE_CHANGED)
    if many:
        # "All" also takes series without the label, as namespace is outside of Kubernetes.
        menu.multi(True).include_all(True).all_value(".*")
        menu.current(model.VariableOption(text="All", value="$__all"))
    return menu


def figure(of: Figure) -> stat.Panel:
    """One number, as it is now."""
    # Never green: a figure without data has the first colour too.
    steps = [model.Threshold(color="text")]
    if of.red_from is not None:
        steps.append(model.Threshold(value=of.red_from, color="red"))
    panel = stat.Panel().title(of.title).description(of.about).datasource(SOURCE).unit(of.unit).no_value(of.absent)
    panel.with_target(prometheus.Dataquery().ref_id("A").expr(of.query).instant())
    panel.reduce_options(common.ReduceDataOptions().calcs(["lastNotNull"])).graph_mode(options.BigValueGraphMode.NONE)
    panel.thresholds(dashboard.ThresholdsConfig().mode(model.ThresholdsMode.ABSOLUTE).steps(steps))
    return panel.span(COLUMNS // len(FIGURES)).height(4)


def chart(of: Chart) -> timeseries.Panel:
    """Lines over time."""
    panel = timeseries.Panel().title(of.title).description(of.about).datasource(SOURCE).unit(of.unit)
    for name, (legend, query) in zip("ABCDEFGH", of.lines.items(), strict=False):
        panel.with_target(prometheus.Dataquery().ref_id(name).expr(query).legend_format(legend).range())
    below = common.VizLegendOptions().show_legend(True).placement(options.LegendPlacement.BOTTOM)
    panel.legend(below.display_mode(options.LegendDisplayMode.LIST))
    panel.tooltip(common.VizTooltipOptions().mode(options.TooltipDisplayMode.MULTI).sort(options.SortOrder.DESCENDING))
    panel.min(0).fill_opacity(8).show_points(options.VisibilityMode.NEVER)
    return panel.span(COLUMNS // 3).height(8)


def build() -> model.Dashboard:
    """The whole of it."""
    board = dashboard.Dashboard("Bravo").uid("bravo").tags(["bravo"]).time("now-1h", "now").refresh("30s")
    board.tooltip(model.DashboardCursorSync.CROSSHAIR)
    board.with_variable(dashboard.DatasourceVariable("datasource").label("Data source").type("prometheus"))
    board.with_variable(choice("job", "bravo_build_info", many=False))
    board.with_variable(choice("namespace", 'bravo_build_info{job="$job"}', many=True))
    board.with_variable(choice("queue", 'bravo_queue_jobs{job="$job",namespace=~"$namespace"}', many=True))
    for one in FIGURES:
        board.with_panel(figure(one))
    for title, charts in ROWS.items():
        board.with_row(dashboard.Row(title))
        for each in charts:
            board.with_panel(chart(each))
    built = board.build()
    for number, panel in enumerate(built.panels or [], 1):
        panel.id_val = number
    return built


def main() -> None:
    """A panel a line, so that a change shows as one."""
    board = json.loads(JSONEncoder().encode(build()))
    panels = ",\n".join(json.dumps(panel) for panel in board.pop("panels"))
    print(f'{json.dumps(board)[:-1]}, "panels": [\n{panels}\n]}}')


if __name__ == "__main__":
    main()
