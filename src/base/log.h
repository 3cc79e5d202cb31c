// Structured logs in logfmt: one line per event, "time level module message key=value ...".
//
// No code may depend on what was logged. app/ or a test sets the sink once at the start; the default sink
// writes to standard error without a time stamp. Never log secrets, keys or file contents.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include <fmt/format.h>

namespace claudefs::log {

enum class Level { debug, info, warn, error };
std::string_view name_of(Level level);

// Gets the body of a line, `module message key=value ...`, without a newline. It must not block for long.
using Sink = std::function<void(Level, std::string_view)>;
void set_sink(Sink sink);
void set_level(Level level);
bool enabled(Level level);

struct Field {
  std::string_view key;
  std::string value;
};
// kv("node", id), kv("error", error.to_string())
template <class T>
[[gnu::noinline]] Field kv(std::string_view key, const T& value) {
  return {key, fmt::format("{}", value)};
}

void write(Level level, std::string_view module, std::string_view message,
           std::initializer_list<Field> fields);
inline void debug(std::string_view module, std::string_view message, std::initializer_list<Field> f = {}) {
  if (enabled(Level::debug)) write(Level::debug, module, message, f);
}
inline void info(std::string_view module, std::string_view message, std::initializer_list<Field> f = {}) {
  if (enabled(Level::info)) write(Level::info, module, message, f);
}
inline void warn(std::string_view module, std::string_view message, std::initializer_list<Field> f = {}) {
  write(Level::warn, module, message, f);
}
inline void error(std::string_view module, std::string_view message, std::initializer_list<Field> f = {}) {
  write(Level::error, module, message, f);
}

}  // namespace claudefs::log
