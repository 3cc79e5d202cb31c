import { hierarchy, treemap } from "d3-hierarchy";
import { size } from "./format";
import { useWidth } from "./use-width";

export interface Tile {
  name: string;
  bytes: number; // including the children
  children?: Tile[];
  open?: () => void;
}

const height = 480;
const hues = [234, 166, 32, 285, 200, 345, 95, 12];

// What the children do not account for is shown too, so that areas stay proportional.
function childrenOf({ bytes, children }: Tile): Tile[] | undefined {
  const shown = children?.filter((child) => child.bytes > 0);
  if (!shown?.length) return undefined;
  const rest = bytes - shown.reduce((sum, child) => sum + child.bytes, 0);
  return rest > 0 ? [...shown, { name: "other", bytes: rest }] : shown;
}

function layOut(root: Tile, width: number) {
  const tree = hierarchy(root, childrenOf).sum((tile) => (childrenOf(tile) ? 0 : tile.bytes));
  const padding = (pixels: number) => (node: { depth: number }) => (node.depth ? pixels : 0);
  const layout = treemap<Tile>().size([width, height]).round(true).paddingInner(3).paddingOuter(padding(4));
  return layout.paddingTop(padding(28))(tree).descendants().slice(1);
}

export function Treemap({ root }: { root: Tile }) {
  const [frame, width] = useWidth();
  const nodes = layOut(root, width);
  return (
    <div ref={frame} className="treemap" style={{ height }}>
      {nodes.length === 0 && <p className="empty">No file data is counted here.</p>}
      {nodes.map((node) => {
        const { name, bytes, open } = node.data;
        const path = node.ancestors().reverse().slice(1);
        const hue = hues[nodes.indexOf(path[0] ?? node) % hues.length];
        const box = { left: node.x0, top: node.y0, width: node.x1 - node.x0, height: node.y1 - node.y0 };
        const title = `${path.map((each) => each.data.name).join(" › ")}: ${size(bytes)}`;
        const Element = open ? "button" : "div";
        return (
          <Element
            key={`${title} ${nodes.indexOf(node)}`}
            title={title}
            onClick={path[0]?.data.open}
            className={node.children ? "group" : ""}
            style={{ ...box, background: `hsl(${hue} 62% 56% / ${node.children ? 0.16 : 0.38})` }}
          >
            {box.width > 48 && box.height > 24 && (
              <>
                <strong>{name}</strong> <span>{size(bytes)}</span>
              </>
            )}
          </Element>
        );
      })}
    </div>
  );
}
