import { type Schema, usePoll } from "../api";
import { count, size } from "../format";
import { Card, Pending, Stat } from "../widgets";

export function Tier() {
  const { data: tier, error } = usePoll<Schema["Tier"]>("/tier", 10);
  if (!tier) return <Pending error={error} />;
  if (tier.state === "off")
    return (
      <Card title="No object store">
        <p>
          An S3 bucket can hold cold data and a backup of the cluster. Connect one with <code>claudefs tier set</code>.
        </p>
      </Card>
    );
  return (
    <div className="stats">
      <Stat title={tier.state === "leaving" ? "Bucket (disconnecting)" : "Bucket"} value={tier.bucket}>
        {tier.endpoint} {tier.prefix}
      </Stat>
      <Stat title="Uploaded" value={size(tier.stored)}>
        {count(tier.objects)} objects
      </Stat>
      <Stat title="Only in the bucket" value={size(tier.only_there)}>
        Evicted from flash
      </Stat>
      <Stat title="Waiting for upload" value={size(tier.waiting)} />
    </div>
  );
}
