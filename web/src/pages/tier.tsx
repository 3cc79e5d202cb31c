import { request, type Schema, usePoll } from "../api";
import { Action, Checkbox, Confirm, Input, More, Select, type Values } from "../form";
import { count, dateTime, size } from "../format";
import { Table } from "../table";
import { Badge, Card, Failure, Pending, Stat } from "../widgets";

const shownBackups = 10;

function KeyFields() {
  return (
    <>
      <Input label="Access key" name="access_key" required />
      <Input label="Secret key" name="secret_key" type="password" required />
    </>
  );
}

function StoreFields({ connect }: { connect?: boolean }) {
  return (
    <>
      <Input label="Endpoint" name="endpoint" type="url" placeholder="https://s3.example.com" required />
      <Input label="Bucket" name="bucket" required />
      <KeyFields />
      {connect && (
        <Input label="Recovery passphrase (at least 12 characters)" name="passphrase" type="password" minLength={12} />
      )}
      <More>
        <Input label="Prefix" name="prefix" />
        <Input label="Region" name="region" placeholder="us-east-1" />
        <Select label="Bucket name in" name="bucket_in" options={["any", "path", "host"]} />
        <Input label="Session token" name="session_token" type="password" />
        <label>
          CA certificates (PEM)
          <textarea name="ca_certificates" rows={3} />
        </label>
        {connect && <Checkbox label="The old store is lost: give up data that was only there" name="after_loss" />}
      </More>
    </>
  );
}

async function connect(values: Values) {
  const done = await request<Schema["TierConnected"]>("PUT", "/tier", { ...values, after_loss: !!values.after_loss });
  return (
    <p>
      Connected. If all nodes are lost, you need {done.has_keys ? "the passphrase" : "the cluster file"} to restore the
      files. Keep it elsewhere.
    </p>
  );
}

async function test(values: Values) {
  const steps = await request<Schema["StoreSteps"]>("POST", "/tier/test", values);
  return (
    <>
      <p>This store does all that ClaudeFS needs.</p>
      <Table
        rows={steps}
        rowKey={(step) => step.what}
        columns={{ Step: (step) => step.what, Time: (step) => `${count(step.seconds * 1000)} ms` }}
      />
    </>
  );
}

function Connect({ label, primary }: { label: string; primary?: boolean }) {
  return (
    <>
      <Action needs="admin" label="Test a store" verb="Test" title="Test an object store" submit={test}>
        <StoreFields />
      </Action>
      <Action
        needs="admin"
        primary={primary}
        label={label}
        verb="Connect"
        title="Connect an object store"
        submit={connect}
      >
        <p>The store is tested first. Encrypted file data and metadata backups are then uploaded to it.</p>
        <StoreFields connect />
      </Action>
    </>
  );
}

function Prices({ prices }: { prices: Schema["Prices"] }) {
  const labels = {
    puts: "1,000 writes",
    gets: "1,000 reads",
    read: "1 GB read",
    stored: "1 GB stored for a month",
    least_days: "Minimum storage duration in days",
  };
  const save = ({ currency, ...numbers }: Values) =>
    request("PUT", "/tier/prices", {
      currency,
      ...Object.fromEntries(Object.entries(numbers).map(([name, text]) => [name, Number(text)])),
    });
  return (
    <Action needs="admin" label="Prices" verb="Save" title="Prices of the store" submit={save}>
      <Input label="Currency" name="currency" defaultValue={prices.currency} required />
      {Object.entries(labels).map(([name, label]) => (
        <Input
          key={name}
          label={label}
          name={name}
          type="number"
          min={0}
          step="any"
          defaultValue={prices[name as keyof typeof labels]}
        />
      ))}
    </Action>
  );
}

function Disconnect({ tier }: { tier: Schema["Tier"] }) {
  return (
    <Action
      needs="admin"
      danger
      verb="Disconnect"
      title="Disconnect the object store"
      submit={() => request("DELETE", "/tier")}
    >
      <p>
        Backups and uploads stop. The {size(tier.stored)} in the bucket stay until you delete them.{" "}
        {tier.only_there > 0 && `This will be refused, because ${size(tier.only_there)} are only there.`}
      </p>
      <Confirm word={tier.bucket} />
    </Action>
  );
}

// One card for both states, so that the dialog of Connect survives the change and can show its result.
function Settings({ tier }: { tier: Schema["Tier"] }) {
  const isOn = tier.state !== "off";
  const actions = (
    <>
      {isOn && (
        <>
          <Action
            needs="admin"
            label="New keys"
            verb="Save"
            title="Replace the store's keys"
            submit={(values) => request("PUT", "/tier/credentials", values)}
          >
            <KeyFields />
            <Input label="Session token" name="session_token" type="password" />
          </Action>
          <Prices prices={tier.prices} />
          <Disconnect tier={tier} />
        </>
      )}
      <Connect label={isOn ? "Change store" : "Connect a store"} primary={!isOn} />
    </>
  );
  return (
    <Card title={isOn ? "Connection" : "No object store"} tools={actions}>
      {isOn ? (
        <p>
          {tier.endpoint}, bucket <strong>{tier.bucket}</strong>
          {tier.prefix && `, prefix ${tier.prefix}`} {tier.state === "leaving" && <Badge state="disconnecting" />}
        </p>
      ) : (
        <p>An S3 bucket can hold cold data and a backup of the cluster.</p>
      )}
    </Card>
  );
}

function Backups({ backups }: { backups: NonNullable<Schema["Tier"]["metadata"]> }) {
  const retention = (
    <Action
      needs="admin"
      label="Retention"
      verb="Save"
      title="Retention of backups"
      submit={(values) => request("PUT", "/tier/retention", values)}
    >
      <p>Backups are kept for {count(backups.keep / 3600)} hours now. A shorter time deletes older ones for good.</p>
      <Input label="Keep for (such as 36h or 7d)" name="keep" required />
    </Action>
  );
  return (
    <Card title={`Metadata backups (${count(backups.copies.length)})`} tools={retention}>
      <Failure error={backups.last_error} />
      <Table
        rows={backups.copies.slice(-shownBackups).reverse()}
        rowKey={(backup) => backup.seconds}
        empty="The first backup is not finished yet."
        columns={{
          Time: (backup) => dateTime(backup.seconds),
          Size: (backup) => size(backup.bytes),
          State: (backup) => <Badge state={backup.complete ? "complete" : "incomplete"} />,
        }}
      />
    </Card>
  );
}

function Figures({ tier }: { tier: Schema["Tier"] }) {
  const newest = tier.metadata?.copies.at(-1);
  return (
    <div className="stats">
      <Stat title="Uploaded" value={size(tier.stored)}>
        {count(tier.objects)} objects
      </Stat>
      <Stat title="Only in the bucket" value={size(tier.only_there)}>
        Evicted from flash
      </Stat>
      <Stat title="Waiting for upload" value={size(tier.waiting)} />
      <Stat title="Newest backup" value={newest ? new Date(newest.seconds * 1000).toLocaleTimeString() : "None"}>
        {newest && new Date(newest.seconds * 1000).toLocaleDateString()}
      </Stat>
    </div>
  );
}

export function Tier() {
  const { data: tier, error } = usePoll<Schema["Tier"]>("/tier", 10);
  if (!tier) return <Pending error={error} />;
  const isOn = tier.state !== "off";
  return (
    <>
      {isOn && <Figures tier={tier} />}
      <Settings tier={tier} />
      {isOn && tier.metadata && <Backups backups={tier.metadata} />}
    </>
  );
}
