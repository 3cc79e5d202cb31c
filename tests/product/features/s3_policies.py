"""Bucket policies, public ACLs and the public access block (docs/s3-settings.md). features/s3.py tries them."""
import json

from product.feature import Feature, assume
from product.features.s3 import client, configure, pick_bucket
from product.model.bucket import Statement
from product.model.tree import FILE
from product.model.users import PEOPLE, ROOT, USERS
from product.violation import ACCESS, require

feature = Feature(__name__, needs=("s3",))
BLOCKS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
BLOCK_ALL = "<PublicAccessBlockConfiguration>{}</PublicAccessBlockConfiguration>".format(
    "".join(f"<{name}>true</{name}>" for name in BLOCKS))
KINDS = [("Allow", "GetObject")] * 3 + [("Allow", "ListBucket")] * 2 + [
    ("Allow", "PutObject"), ("Allow", "DeleteObject"), ("Deny", "GetObject"), ("Deny", "DeleteObject")]


def pick_statement(pick):
    effect, action = KINDS[pick(range(len(KINDS)))]
    principal = pick(["*", "*", *(user.name for user in PEOPLE)])
    return Statement(effect, principal, action, "" if action == "ListBucket" else pick(("", "", "d/", "e/", "f")))


def document(bucket, statements):
    return json.dumps({"Statement": [
        {"Effect": each.effect, "Action": f"s3:{each.action}",
         "Principal": "*" if each.principal == "*" else {"AWS": str(USERS[each.principal].uid)},
         "Resource": f"arn:aws:s3:::{bucket.name}" + f"/{each.prefix}*" * (each.action != "ListBucket")}
        for each in statements]})


@feature.action(7)
def set_policy(world, pick):
    volume, bucket, top = pick_bucket(world, pick)
    statements = [pick_statement(pick) for _ in range(pick((1, 2, 3)))]
    author = USERS[pick(USERS)].without_groups()
    if author.uid not in (0, top.uid):
        reply = client(world, volume).send(author, "PUT", bucket.name, {"policy": ""},
                                           document(bucket, statements).encode())
        require(reply.error, ACCESS, "a stranger sets a policy", reply.command)
        author = ROOT
    configure(world, volume, bucket, "DELETE", "publicAccessBlock")
    configure(world, volume, bucket, "PUT", "policy", document(bucket, statements), author)
    bucket.policy, bucket.author, bucket.bound_to = statements, author, top.identity


@feature.action(1, when_full=True)
def withdraw(world, pick):
    volume, bucket, _ = pick_bucket(world, pick)
    assume(bucket.bound_to)
    configure(world, volume, bucket, "DELETE", "policy")
    configure(world, volume, bucket, "PUT", "publicAccessBlock", BLOCK_ALL)
    bucket.policy, bucket.bound_to = [], None


@feature.action(1.5)
def publish_object(world, pick):
    volume, bucket, top = pick_bucket(world, pick)
    key = pick(top.paths(FILE))
    assume(not top.find(key).protection)
    reply = client(world, volume).send(ROOT, "PUT", f"{bucket.name}/{key}", {"acl": ""},
                                       headers={"x-amz-acl": "public-read"})
    if world.judge(volume, "a public ACL", reply.error, bucket.bound_to):
        top.find(key).may_be_public = True
