# Copy to /etc/grafana/provisioning/dashboards/claudefs.yml. The dashboards are generated from web/grafana.
apiVersion: 1
providers:
  - name: ClaudeFS
    folder: ClaudeFS
    type: file
    options:
      path: /usr/share/claudefs/grafana/dashboards
