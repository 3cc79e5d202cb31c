"""A real Prometheus has data for every Grafana panel and alert rule, also after a node dies; contention is named."""
import json
import re
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

from gateway import Gateway, light_load, repeating
from lib import ROOT, Failure, Playground, check, free_ports, must, read_page, wait_for
from snapshot_tools import admin
from stores import MinioStore

SCENARIO = {"area": "admin", "limit": 400, "gate": False}
RULES = Path(ROOT, "deploy/prometheus/alerts.yml")
VARIABLES = {"job": "claudefs", "instance": ".*", "volume": ".*", "__rate_interval": "1m"}


class Prometheus:
    def __init__(self, work, targets):
        self.address = f"127.0.0.1:{free_ports(1)[0]}"
        config = Path(work, "prometheus.yml")
        config.write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "2s"}, "rule_files": [str(RULES)],
            "scrape_configs": [{"job_name": "claudefs", "static_configs": [{"targets": targets}]}]}))
        self.process = subprocess.Popen(["prometheus", f"--config.file={config}", f"--storage.tsdb.path={work}/tsdb",
                                         f"--web.listen-address={self.address}", "--log.level=error"])

    def query(self, expression):
        """The series whose value is a number."""
        query = urllib.parse.urlencode({"query": re.sub(r"\$(\w+)", lambda found: VARIABLES[found[1]], expression)})
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://{self.address}/api/v1/query?{query}", timeout=20) as response:
                return [each for each in json.load(response)["data"]["result"] if each["value"][1] != "NaN"]
        except OSError as error:
            raise Failure(str(error)) from error

    def wait_for_data(self, expression):
        return wait_for(lambda: self.query(expression), 60, f"data for {expression}", 1)


def check_dashboards(prometheus):
    queries = 0
    for file in Path(ROOT, "deploy/grafana/dashboards").glob("*.json"):
        dashboard = json.loads(file.read_text())
        for variable in dashboard["templating"]["list"][1:]:
            series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            check(label in prometheus.wait_for_data(series)[0]["metric"], f"{file.name}: no values for {label}")
        for panel in dashboard["panels"]:
            check(panel["datasource"]["uid"] == "$datasource", f"{panel['title']} names a data source")
            for target in panel["targets"]:
                labels = re.findall(r"{{(\w+)}}", target["legendFormat"])
                legends = [tuple(each["metric"][label] for label in labels)
                           for each in prometheus.wait_for_data(target["expr"])]
                check(len(set(legends)) == len(legends), f"{panel['title']} has doubled series: {legends}")
                queries += 1
    check(queries > 40, f"only {queries} queries were found")
    return queries


def contention(web):
    with web.pg.fresh_mount() as other:
        mounts = (web.pg.mount, other)
        with repeating(lambda turn: Path(mounts[turn % 2], "shared").write_text(str(turn)), 0.001):
            web.wait_for_problem("contention", "healthy")


def run(context):
    store = MinioStore(context.work).start()
    pg = Playground(context.work, size="1GiB").up()
    web = Gateway(pg).sign_in()
    key = Path(context.work, "passphrase")
    key.write_text("a passphrase for this test\n")
    done = store.tier("set", "--cluster", pg.cluster_file, "--key-file", key)
    check(done.code == 0, done.err)
    web.api("PATCH", "/volumes/default/quota", kind="volume", limit_bytes=2**30)
    other = Playground(context.work, "other", nodes=1, mount=False).up()
    for site in (pg, other):
        site.wait_level()
    web.api("POST", "/volumes", name="paired")
    admin(pg, "site", "pair", "--with", other.address(1), "--token", admin(other, "site", "token").out, "--volume",
          "paired")
    mount = re.findall(r'metrics="?([\d.:]+)', Path(pg.directory, "client.log").read_text())[-1]
    nodes = [f"127.0.0.1:{int(pg.address(node).split(':')[1]) + pg.nodes}" for node in (1, 2, 3)]
    targets = [*nodes, mount, web.metrics_address]
    prometheus = Prometheus(context.work, targets)
    with light_load(pg.mount, 0.3):
        check_dashboards(prometheus)
        for target in targets:
            must(["promtool", "check", "metrics"], data=read_page(int(target.split(":")[1]))[1].encode())
        wait_for(lambda: not prometheus.query("ALERTS"), 60, "no alert on a healthy cluster", 1)
        contention(web)
        (collector,) = prometheus.query("topk(1, claudefs_volume_written_bytes_total)")
        dead = collector["metric"]["instance"]
        pg.kill(nodes.index(dead) + 1)
        prometheus.wait_for_data(f'irate(claudefs_volume_written_bytes_total{{instance!="{dead}"}}[10s]) > 0')
        for alert in ('kind="node_down"', 'alertname="ClaudeFSDegraded"', 'alertname="ClaudeFSTargetDown"'):
            prometheus.wait_for_data(f"ALERTS{{{alert}}}")
        for name in set(re.findall(r"claudefs_\w+", RULES.read_text())):
            prometheus.wait_for_data(name)
        queries = check_dashboards(prometheus)
    prometheus.process.kill()
    other.destroy()
    pg.destroy()
    store.stop()
    return f"{queries} panel queries"
