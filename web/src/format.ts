const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function size(bytes: number): string {
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power === 0 || value >= 100 ? 0 : 1)} ${units[power]}`;
}

export function parseSize(text: string): number {
  const [, amount, prefix] = /^(\d+(?:\.\d+)?) *(?:([KMGTP])I?)?B?$/.exec(text.trim().toUpperCase()) ?? [];
  if (!amount) throw new Error(`"${text}" is not a size. Write it like 500 GiB.`);
  return Math.round(Number(amount) * 1024 ** "BKMGTP".indexOf(prefix ?? "B"));
}

export const count = (value: number) => Math.round(value).toLocaleString("en");
export const throughput = (bytes: number) => `${size(bytes)}/s`;
export const latency = (seconds: number) => `${(seconds * 1000).toFixed(2)} ms`;
export const plural = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
export const dateTime = (seconds: number) => new Date(seconds * 1000).toLocaleString();
