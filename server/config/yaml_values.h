// The files that configure a server, as text: sections of `name: value` lines,
// or `section.name: value` lines.
// Which names there are, and what the values mean, is the caller's.
#ifndef KV739_SERVER_YAML_VALUES_H_
#define KV739_SERVER_YAML_VALUES_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace kv739::server {

struct YamlName {
  std::string name;   // "raft.tick_ms"; without a dot it stands in no section
  bool list = false;  // may be a list, which comes as one text with commas
};

struct YamlValue {
  std::string name;
  std::string text;
  std::string place;       // of the name: "s.yaml:3:3"
  std::string text_place;  // of the value
};

// Hands each value to `take`, in the file's order; `file` is what errors call
// it. The first error of `take` is returned as it is. INVALID_ARGUMENT, as
// "file:line:column: what", for what is no YAML, a name that is not one of
// `names` (with the nearest one), one that stands there twice or has no value.
absl::Status ReadYamlValues(
    absl::string_view yaml, absl::string_view file,
    const std::vector<YamlName>& names,
    absl::FunctionRef<absl::Status(const YamlValue&)> take);

// The text of a file, or as much of it as ReadYamlValues() needs to refuse it.
// NOT_FOUND: "cannot read the `what` PATH: reason".
absl::StatusOr<std::string> ReadYamlFile(const std::string& path,
                                         absl::string_view what);

// What somebody wrote, in an error or a comment: one line, not longer than
// `most`.
std::string ShownText(absl::string_view text, size_t most = 60);

// INVALID_ARGUMENT, as "place: what".
absl::Status InvalidAt(absl::string_view place, absl::string_view what);

}  // namespace kv739::server

#endif  // KV739_SERVER_YAML_VALUES_H_
