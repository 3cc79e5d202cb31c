// Building blocks of the dashboards. No data source is named: a variable selects it.
import {
  BigValueColorMode,
  BigValueTextMode,
  ReduceDataOptionsBuilder,
  VizLegendOptionsBuilder,
} from "@grafana/grafana-foundation-sdk/common";
import * as grafana from "@grafana/grafana-foundation-sdk/dashboard";
import { DataqueryBuilder } from "@grafana/grafana-foundation-sdk/prometheus";
import { PanelBuilder as Stat } from "@grafana/grafana-foundation-sdk/stat";
import { PanelBuilder as TimeSeries } from "@grafana/grafana-foundation-sdk/timeseries";

const datasource = { type: "prometheus", uid: "$datasource" };

// `queries` maps legends to PromQL.
export function graph(title: string, unit: string, queries: Record<string, string>) {
  const panel = new TimeSeries().title(title).datasource(datasource).unit(unit).fillOpacity(10).span(12).height(8);
  panel.legend(new VizLegendOptionsBuilder().showLegend(true));
  for (const [index, [legend, expr]] of Object.entries(queries).entries())
    panel.withTarget(new DataqueryBuilder().refId(`Q${index}`).expr(expr).legendFormat(legend).range());
  return panel;
}

// With `label`, the panel shows that label instead of the value.
export function stat(title: string, unit: string, expr: string, label?: string) {
  const query = new DataqueryBuilder()
    .refId("Q0")
    .expr(expr)
    .legendFormat(label ? `{{${label}}}` : title)
    .instant();
  return new Stat()
    .title(title)
    .datasource(datasource)
    .unit(unit)
    .span(4)
    .height(4)
    .colorMode(BigValueColorMode.None)
    .reduceOptions(new ReduceDataOptionsBuilder().calcs(["lastNotNull"]))
    .textMode(label ? BigValueTextMode.Name : BigValueTextMode.Value)
    .withTarget(query);
}

function labelVariable(label: string, series: string) {
  return new grafana.QueryVariableBuilder(label)
    .datasource(datasource)
    .query(`label_values(${series}, ${label})`)
    .refresh(grafana.VariableRefresh.OnTimeRangeChanged);
}

// `filters` maps the label of each further variable to the series that has its values.
export function dashboard(name: string, filters: Record<string, string>, panels: (Stat | TimeSeries)[]) {
  const builder = new grafana.DashboardBuilder(`ClaudeFS / ${name}`)
    .uid(`claudefs-${name.toLowerCase()}`)
    .tags(["claudefs"])
    .refresh("30s")
    .time({ from: "now-3h", to: "now" })
    .withVariable(new grafana.DatasourceVariableBuilder("datasource").type("prometheus"))
    .withVariable(labelVariable("job", "claudefs_build_info"));
  for (const [label, series] of Object.entries(filters))
    builder.withVariable(labelVariable(label, series).multi(true).includeAll(true).allValue(".*"));
  for (const [index, panel] of panels.entries()) builder.withPanel(panel.id(index + 1));
  return builder.build();
}
