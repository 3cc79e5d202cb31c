// Questions to whoever sits at the terminal, and the passphrase, which scripts give in another way.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"

namespace claudefs::manage {

bool has_terminal();
std::string ask_line(const char* question);  // without spaces around the answer
// Returns true if the user types yes, or if there is no terminal, because scripts cannot answer.
bool confirm_on_terminal(const std::string& consequence);
// The terminal does not show what is typed. Ctrl-C counts as an empty answer.
std::string ask_unseen(const char* question);

// The first line of `file` if that is given, or else the variable CLAUDEFS_PASSPHRASE, or else what is typed.
// It is followed by the forms in which earlier releases may have read it, with a byte order mark: try them in
// turn. Empty: there is none. Errors name the file.
Result<std::vector<std::string>> find_passphrase(const std::string& file, const char* question);
// The same for one that is to be used from now on: typed twice, and refused if it is easily guessed. Errors:
// invalid_argument
Result<std::string> find_new_passphrase(const std::string& file, const char* question);
Result<void> check_new_passphrase(const std::string& passphrase);  // an empty one passes

}  // namespace claudefs::manage
