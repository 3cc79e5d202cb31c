// Bytes that are held in several buffers.
#pragma once

#include "base/buffer.h"

namespace claudefs {

inline std::size_t size_of_pieces(const std::vector<Buffer>& pieces) {
  std::size_t bytes = 0;
  for (const Buffer& piece : pieces) bytes += piece.size();
  return bytes;
}

// Takes the first `bytes` off the pieces, or fewer if there are not so many.
inline std::vector<Buffer> split_off(std::vector<Buffer>& pieces, std::size_t bytes) {
  std::vector<Buffer> out;
  std::size_t whole = 0;
  for (; whole < pieces.size() && bytes != 0; ++whole) {
    Buffer& piece = pieces[whole];
    if (piece.size() > bytes) {
      out.push_back(piece.slice(0, bytes));
      piece = piece.slice(bytes);
      break;
    }
    bytes -= piece.size();
    out.push_back(std::move(piece));
  }
  pieces.erase(pieces.begin(), pieces.begin() + static_cast<std::ptrdiff_t>(whole));
  return out;
}

}  // namespace claudefs
