"""A cluster of two nodes: everything is on both."""
import test_one_node

SCENARIO = {"area": "nodes", "limit": 120, "gate": False}


def run(context):
    return test_one_node.run(context, nodes=2)
