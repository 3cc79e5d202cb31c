import { request, type Schema, useHasRole } from "../api";
import { Action, Checkbox, Confirm, Input, type Values, words } from "../form";
import { List } from "../table";

async function createKey({ buckets, read_only, ...rest }: Values) {
  const body = { ...rest, buckets: words(buckets), read_only: Boolean(read_only) };
  const key = await request<Schema["AccessKey"]>("POST", "/s3/keys", body);
  return (
    <>
      <p>The secret is not shown again.</p>
      <pre>{`AWS_ACCESS_KEY_ID=${key.access_key}\nAWS_SECRET_ACCESS_KEY=${key.secret_key}`}</pre>
    </>
  );
}

function AccessKeys() {
  const create = (
    <Action needs="admin" primary label="New key" verb="Create" title="New access key" submit={createKey}>
      <Input label="Acts as (name, uid or uid:gid)" name="user" required />
      <Input label="Buckets" name="buckets" placeholder="all" />
      <Input label="Place of buckets that it creates, or off" name="new_buckets" placeholder="default" />
      <Checkbox label="Read-only" name="read_only" />
    </Action>
  );
  return (
    <List<Schema["AccessKey"]>
      title="Access keys"
      path="/s3/keys"
      tools={create}
      empty="There is no access key."
      rowKey={(key) => key.access_key}
      columns={{
        "Access key": (key) => key.access_key,
        User: (key) => key.user,
        Access: (key) => (key.read_only ? "read-only" : "read and write"),
        Buckets: (key) => key.buckets.join(", ") || "all",
        "": ({ access_key }) => (
          <Action
            needs="admin"
            danger
            verb="Revoke"
            title={`Revoke ${access_key}`}
            submit={() => request("DELETE", `/s3/keys/${access_key}`)}
          >
            <p>All gateways refuse this key at once. This cannot be undone.</p>
          </Action>
        ),
      }}
    />
  );
}

export function Buckets() {
  const isAdmin = useHasRole("admin");
  const create = (
    <Action
      needs="admin"
      primary
      label="New bucket"
      verb="Create"
      title="New bucket"
      submit={(values) => request("POST", "/s3/buckets", values)}
    >
      <Input label="Name" name="name" required />
      <Input label="Volume, or volume/directory" name="place" required />
      <Input label="Owner of a new directory" name="owner" placeholder="root" />
    </Action>
  );
  return (
    <>
      <List<Schema["Bucket"]>
        title="Buckets"
        path="/s3/buckets"
        tools={create}
        empty="There is no bucket."
        rowKey={(bucket) => bucket.name}
        columns={{
          Name: (bucket) => bucket.name,
          Directory: (bucket) => <span className="text">{`${bucket.volume}/${bucket.directory}`}</span>,
          Versioning: (bucket) => bucket.versioning,
          "": ({ name }) => (
            <Action
              needs="admin"
              danger
              verb="Remove"
              title={`Remove ${name}`}
              submit={() => request("DELETE", `/s3/buckets/${name}`)}
            >
              <p>S3 clients lose access, and the bucket's settings are deleted. Its files stay.</p>
              <Confirm word={name} />
            </Action>
          ),
        }}
      />
      {isAdmin && <AccessKeys />}
    </>
  );
}
