import { type Schema, usePoll } from "../api";
import { count, size } from "../format";
import { Operation } from "../operation";
import { Table } from "../table";
import { Badge, Card, Failure, Pending, Stat, Time } from "../widgets";

const showConnected = ({ has_keys }: Schema["TierConnected"]) => (
  <p>
    Connected. If all nodes are lost, you need {has_keys ? "the passphrase" : "the cluster file"} to restore the files.
    Keep it elsewhere.
  </p>
);

const showSteps = (steps: Schema["StoreSteps"]) => (
  <>
    <p>This store does all that ClaudeFS needs.</p>
    <Table
      rows={steps}
      rowKey={(step) => step.what}
      columns={{ Step: (step) => step.what, Time: (step) => `${count(step.seconds * 1000)} ms` }}
    />
  </>
);

function Connect({ label, primary }: { label: string; primary?: boolean }) {
  const first = ["endpoint", "bucket", "access_key", "secret_key", "passphrase"];
  return (
    <>
      <Operation
        route="POST /tier/test"
        first={first}
        label="Test a store"
        verb="Test"
        title="Test an object store"
        done={showSteps}
      />
      <Operation
        route="PUT /tier"
        first={first}
        primary={primary}
        label={label}
        verb="Connect"
        title="Connect an object store"
        done={showConnected}
      >
        <p>The store is tested first. Encrypted file data and metadata backups are then uploaded to it.</p>
      </Operation>
    </>
  );
}

const priceLabels = {
  puts: "Writes",
  gets: "Reads",
  read: "Data read",
  stored: "Data stored",
  least_days: "Minimum storage duration",
};

function Disconnect({ tier }: { tier: Schema["Tier"] }) {
  return (
    <Operation route="DELETE /tier" verb="Disconnect" title="Disconnect the object store" confirm={tier.bucket}>
      <p>
        Backups and uploads stop. The {size(tier.stored)} in the bucket stay until you delete them.{" "}
        {tier.only_there > 0 && `This will be refused, because ${size(tier.only_there)} are only there.`}
      </p>
    </Operation>
  );
}

// One card for both states, so that the dialog of Connect survives the change and can show its result.
function Settings({ tier }: { tier: Schema["Tier"] }) {
  const isOn = tier.state !== "off";
  const actions = (
    <>
      {isOn && (
        <>
          <Operation route="PUT /tier/credentials" label="New keys" verb="Save" title="Replace the store's keys" />
          <Operation
            route="PUT /tier/prices"
            current={tier.prices}
            labels={priceLabels}
            label="Prices"
            verb="Save"
            title="Prices of the store"
          />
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
    <Operation
      route="PUT /tier/retention"
      labels={{ keep: "Keep for" }}
      label="Retention"
      verb="Save"
      title="Retention of backups"
    >
      <p>Backups are kept for {count(backups.keep / 3600)} hours now. A shorter time deletes older ones for good.</p>
    </Operation>
  );
  return (
    <Card title={`Metadata backups (${count(backups.copies.length)})`} tools={retention}>
      <Failure error={backups.last_error} />
      <Table
        rows={[...backups.copies].reverse()}
        rowKey={(backup) => backup.seconds}
        sort={{ Time: "seconds", Size: "bytes" }}
        empty="The first backup is not finished yet."
        columns={{
          Time: (backup) => <Time at={backup.seconds} />,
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
