// The work of `kv739 export` and `kv739 import`. Both return an exit code.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_TRANSFER_H_
#define KV739_CLIENT_COMMAND_TRANSFER_TRANSFER_H_

#include <cstdint>
#include <string>

#include "absl/time/time.h"
#include "client/command/base/context.h"
#include "client/command/base/view_options.h"
#include "kv/net/tls.h"

namespace kv739::command {

// Of one page or one write, without --timeout: a long transfer should outlast
// an election or a slow disk.
inline constexpr absl::Duration kTransferTimeout = absl::Seconds(30);

struct ExportArguments {
  std::string prefix;
  std::string format = "jsonl";
  bool base64 = false;
  bool stale = false;  // read `server` instead of the leaders
  std::string server;
  ViewArguments view;
};
int Export(Context& context, const ExportArguments& arguments);
// Writes the line that keeps an import from accepting the output.
void EndFailedExport(const Context& context);

struct ImportArguments {
  std::string file;       // "-": standard input; or the URL of a Redis
  std::string format;     // empty: detected
  std::string delimiter;  // one character, or "tab"; empty: detected
  bool no_header = false;
  std::string prefix;
  bool if_absent = false;
  int64_t rate = 0;  // 0: unlimited
  bool dry_run = false;
  uint64_t min_keys = 1;
  bool ttl_as_then = false;  // `ttl_ms` counts, and not the date
  std::string skip_bad;      // the file for bad lines; empty: they are errors
  int64_t lease_ttl_ms = 0;  // 0: etcd's keys with a lease are bad
  bool allow_empty = false;  // all values of etcd may be empty
  std::string redis_password_file;
  TlsFiles redis_tls;
  int redis_into = -1;  // the target database; -1: that of the URL
};
int Import(Context& context, const ImportArguments& arguments);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_TRANSFER_TRANSFER_H_
