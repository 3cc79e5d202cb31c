const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function size(bytes: number): string {
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power === 0 || value >= 100 ? 0 : 1)} ${units[power]}`;
}

export const count = (value: number) => Math.round(value).toLocaleString("en");
export const throughput = (bytes: number) => `${size(bytes)}/s`;
export const latency = (seconds: number) => `${(seconds * 1000).toFixed(2)} ms`;
export const plural = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
export const dateTime = (seconds: number) =>
  new Date(seconds * 1000).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
export const sentence = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

export function duration(seconds: number): string {
  const spans = { year: 365 * 86_400, day: 86_400, hour: 3600, minute: 60 };
  const [noun, length] = Object.entries(spans).find(([, each]) => seconds >= 2 * each) ?? ["second", 1];
  return plural(Math.round(seconds / length), noun);
}

// The gateway adds the name if its machine knows one.
export const userOf = ({ uid, user_name }: { uid?: number | string; user_name?: string }) =>
  user_name ?? (uid === undefined ? "–" : `uid ${uid}`);
