#include "app/process/process.h"

#include <sys/resource.h>

#include "app/process/log_output.h"
#include "app/process/signals.h"

namespace claudefs::app {

Result<void> prepare_process(const std::string& log_file, const std::string& level) {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
  }
  const rlimit no_cores{0, 0};  // a core dump would contain keys
  ::setrlimit(RLIMIT_CORE, &no_cores);
  TRY(open_log(log_file, level));
  log_signals();
  return {};
}

}  // namespace claudefs::app
