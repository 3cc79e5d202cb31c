import { type Schema, useMay } from "../api";
import { Dependent, Dependents } from "../dependents";
import { Operation } from "../operation";
import { List, ListByVolume } from "../table";
import { Copyable, VolumeLink } from "../widgets";

const showKey = (key: Schema["AccessKey"]) => (
  <>
    <p>The secret is not shown again.</p>
    <Copyable text={`AWS_ACCESS_KEY_ID=${key.access_key}\nAWS_SECRET_ACCESS_KEY=${key.secret_key}`} />
  </>
);

function AccessKeys() {
  return (
    <List<Schema["AccessKey"]>
      title="Access keys"
      path="/s3/keys"
      tools={
        <Operation route="POST /s3/keys" primary label="New key" verb="Create" title="New access key" done={showKey} />
      }
      empty="There is no access key."
      rowKey={(key) => key.access_key}
      sort={{ "Access key": "access_key", User: "user", Access: "read_only" }}
      columns={{
        "Access key": (key) => key.access_key,
        User: ({ user, user_name }) => (user_name && user_name !== user ? `${user_name} (${user})` : user),
        Access: (key) => (key.read_only ? "read-only" : "read and write"),
        Buckets: (key) => key.buckets.join(", ") || "all",
        "": ({ access_key }) => (
          <Operation route="DELETE /s3/keys/{key}" at={access_key} danger verb="Revoke" title={`Revoke ${access_key}`}>
            <p>All gateways refuse this key at once. This cannot be undone.</p>
          </Operation>
        ),
      }}
    />
  );
}

export function BucketList({ volume }: { volume?: string }) {
  return (
    <ListByVolume<Schema["Bucket"]>
      title="S3 buckets"
      path="/s3/buckets"
      volume={volume}
      volumeOf={(bucket) => bucket.volume}
      tools={
        <Operation
          route="POST /s3/buckets"
          current={{ place: volume }}
          primary
          label="New bucket"
          verb="Create"
          title="New bucket"
        />
      }
      empty="There is no bucket."
      rowKey={(bucket) => bucket.name}
      sort={{ Name: "name", Volume: "volume", Directory: "directory", Versioning: "versioning" }}
      columns={{
        Name: (bucket) => <strong>{bucket.name}</strong>,
        Volume: (bucket) => <VolumeLink name={bucket.volume} />,
        Directory: (bucket) => <span className="text">/{bucket.directory}</span>,
        Versioning: (bucket) => bucket.versioning,
        "": ({ name }) => (
          <Operation
            route="DELETE /s3/buckets/{bucket}"
            at={name}
            verb="Remove"
            title={`Remove ${name}`}
            confirm={name}
          >
            <p>S3 clients lose access. Its policy, ACL and lifecycle rules are deleted, and its files stay.</p>
            <Dependents title="These name the bucket, and lose access to it:">
              <Dependent<Schema["AccessKey"]>
                noun="access key"
                path="/s3/keys"
                where={({ buckets }) => buckets.includes(name)}
                name={(key) => key.access_key}
              />
            </Dependents>
          </Operation>
        ),
      }}
    />
  );
}

export function Buckets() {
  return (
    <>
      <BucketList />
      {useMay("GET /s3/keys") && <AccessKeys />}
    </>
  );
}
