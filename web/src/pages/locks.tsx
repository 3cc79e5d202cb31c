import { type Schema, volumePath } from "../api";
import { duration, userOf } from "../format";
import { Operation } from "../operation";
import { List } from "../table";

type Lock = Schema["Lock"];

const fileOf = ({ volume, path, inode }: Lock) => (path ? volume + path : `${volume}, inode ${inode}`);
const bytesOf = ({ start, end }: Lock) => (start === 0 && end === undefined ? "" : `, bytes ${start}–${end ?? "end"}`);

function EvictHolder({ lock }: { lock: Lock }) {
  return (
    <Operation route="POST /mounts/{session}/evict" at={lock.session} danger verb="Evict" title={`Evict ${lock.mount}`}>
      <p>
        This ends the holder's session and frees all locks of that mount. Its programs get errors on the files that they
        had locked.
      </p>
    </Operation>
  );
}

function LockList({ path }: { path: string }) {
  return (
    <List<Lock>
      title="File locks"
      path={path}
      refresh={10}
      empty="No file is locked."
      rowKey={({ inode, session, owner, kind, state, start }) => [inode, session, owner, kind, state, start].join()}
      sort={{ File: "path", State: "state", Age: "age_ms", Mount: "mount" }}
      columns={{
        File: (lock) => <span className="text">{fileOf(lock)}</span>,
        State: (lock) => lock.state,
        Lock: (lock) => `${lock.exclusive ? "exclusive" : "shared"} ${lock.kind}${bytesOf(lock)}`,
        Age: ({ age_ms }) => age_ms !== undefined && duration(age_ms / 1000),
        Mount: (lock) => <span className="text">{lock.mount}</span>,
        Process: (lock) => (
          <span className="text">
            {[lock.pid && `${lock.pid} ${lock.program}`, userOf(lock), lock.job].filter(Boolean).join(", ")}
          </span>
        ),
        "": (lock) => lock.state === "held" && lock.mount && <EvictHolder lock={lock} />,
      }}
    />
  );
}

export const Locks = () => <LockList path="/locks" />;

export const VolumeLocks = ({ volume }: { volume: Schema["Volume"] }) => (
  <LockList path={`${volumePath(volume.name)}/locks`} />
);
