{{/* Turns files/boards into Grafana's JSON. A board has:
       title
       needs                a feature without which it is left out
       variables            labels to choose from, each with the series that has its values
       stats                the numbers at the top, each with a query in `value`, and optionally `redFrom` or `redBelow`
       rows                 each with `title`, `graphs`, and optionally `collapsedWithout` a feature
     A graph has its queries in `draw`, by legend. Stats and graphs have `title`, `unit` as Grafana names it, and optionally
     `about`, and `empty` for the text that replaces "No data". SEL, NODES and MEMBERS are as in files/alerts.yaml. */}}
{{- define "millet.board" -}}
{{- $source := dict "type" "prometheus" "uid" "${datasource}" }}
{{- $panels := list }}
{{- $width := div 24 (len .board.stats) }}
{{- range $i, $stat := .board.stats }}
{{- $place := dict "x" (mul $i $width) "y" 0 "w" $width "h" 4 }}
{{- $panels = append $panels (merge (include "millet.board.stat" $stat | fromYaml) (dict "id" (add1 $i) "gridPos" $place "datasource" $source)) }}
{{- end }}
{{- $y := 4 }}
{{- range $r, $row := .board.rows }}
{{- $id := mul 100 (add1 $r) }}
{{- $head := dict "id" $id "type" "row" "title" .title "collapsed" false "panels" list "gridPos" (dict "x" 0 "y" $y "w" 24 "h" 1) }}
{{- $y = add1 $y }}
{{- $graphs := list }}
{{- /* Three graphs fill a line, but four make two lines of two. */}}
{{- range $line := chunk (ternary 2 3 (eq (len .graphs) 4)) .graphs }}
{{- $width = div 24 (len $line) }}
{{- range $i, $graph := $line }}
{{- $id = add1 $id }}
{{- $place := dict "x" (mul $i $width) "y" $y "w" $width "h" 8 }}
{{- $graphs = append $graphs (merge (include "millet.board.graph" $graph | fromYaml) (dict "id" $id "gridPos" $place "datasource" $source)) }}
{{- end }}
{{- $y = add $y 8 }}
{{- end }}
{{- if and .collapsedWithout (not (get $.features (toString .collapsedWithout))) }}
{{- $panels = append $panels (set (set $head "collapsed" true) "panels" $graphs) }}
{{- else }}
{{- $panels = concat $panels (list $head) $graphs }}
{{- end }}
{{- end -}}
uid: {{ toJson .uid }}
title: {{ toJson .title }}
tags: [{{ toJson .tag }}]
links: [{ type: dashboards, title: Boards, tags: [{{ toJson .tag }}], keepTime: true, includeVars: true }]
schemaVersion: 39
graphTooltip: 1
refresh: 10s
time: { from: now-1h, to: now }
templating:
  list:
    - { name: datasource, type: datasource, query: prometheus }
    {{- range $label, $series := .board.variables }}
    - name: {{ $label }}
      type: query
      datasource: {{ toJson $source }}
      query: {{ printf "label_values(%s, %s)" $series $label | toJson }}
      refresh: 2
      sort: 1
      multi: true
      includeAll: true
      allValue: ".*"
      current: { text: All, value: $__all }
    {{- end }}
panels: {{ toJson $panels }}
{{- end }}

{{- define "millet.board.stat" -}}
type: stat
title: {{ toJson .title }}
description: {{ .about | default "" | toJson }}
targets: [{ refId: A, expr: {{ toJson .value }}, instant: true }]
options: { colorMode: value, graphMode: none, reduceOptions: { calcs: [lastNotNull] } }
fieldConfig:
  overrides: []
  defaults:
    unit: {{ .unit }}
    noValue: {{ .empty | default "No data" | toJson }}
    color: { mode: thresholds }
    thresholds:
      mode: absolute
      {{- if .redFrom }}
      steps: [{ color: green, value: null }, { color: red, value: {{ .redFrom }} }]
      {{- else if .redBelow }}
      steps: [{ color: red, value: null }, { color: green, value: {{ .redBelow }} }]
      {{- else }}
      steps: [{ color: text, value: null }]
      {{- end }}
{{- end }}

{{- define "millet.board.graph" -}}
type: timeseries
title: {{ toJson .title }}
description: {{ .about | default "" | toJson }}
targets:
  {{- range $i, $legend := keys .draw | sortAlpha }}
  - { refId: {{ printf "%c" (add 65 $i) | quote }}, expr: {{ get $.draw $legend | toJson }}, legendFormat: {{ toJson $legend }} }
  {{- end }}
options: { tooltip: { mode: multi, sort: desc } }
fieldConfig:
  overrides: []
  defaults:
    unit: {{ .unit }}
    {{- with .empty }}
    noValue: {{ toJson . }}
    {{- end }}
    min: 0
    custom: { fillOpacity: 10 }
{{- end }}
