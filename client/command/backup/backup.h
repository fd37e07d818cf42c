// `kv739 backup`, `kv739 restore` and `kv739 export --from`. Their storage
// needs libcurl, so kv739 only checks the command line and then becomes the
// program kv739-backup (program/), which reads it with the same
// parser.
#ifndef KV739_CLIENT_COMMAND_BACKUP_BACKUP_H_
#define KV739_CLIENT_COMMAND_BACKUP_BACKUP_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/backup/storages/open_storage.h"
#include "client/command/base/command.h"
#include "client/command/base/context.h"
#include "client/command/transfer/transfer.h"

namespace kv739::command {

struct BackupArguments {
  enum class Verb : uint8_t {
    kCreate,
    kFollow,
    kList,
    kVerify,
    kPrune,
    kHistory,
    kForget,
    kRestore,
    kAbandon,
    kExport,
    kStandbyFollow,
    kPromote,
    kDemote,
  };
  Verb verb = Verb::kCreate;

  std::string url;
  backup::StorageOptions storage;
  std::string key_file;
  std::string temp_dir;
  std::string prefix;
  bool dry_run = false;

  // create, follow and prune
  std::string name;
  bool plaintext = false;
  bool keep_feed = false;
  bool new_cluster = false;
  uint64_t bytes_per_second = 0;
  std::optional<uint64_t> point_every_ms;
  std::optional<uint64_t> verify_every_ms;
  std::optional<uint64_t> base_every_ms;
  std::optional<uint64_t> keep_ms;

  // list and history
  bool points = false;
  std::string key;
  std::optional<uint64_t> limit;

  // restore and export
  std::optional<uint64_t> at_unix_ms;
  std::optional<uint64_t> cut;
  bool loose = false;
  std::optional<std::string> as;
  std::vector<uint32_t> slots;
  bool lost_slots = false;
  bool replace = false;
  bool ttl_as_then = false;
  bool with_tokens = false;
  bool without_namespaces = false;
  bool keep_closed = false;
  bool open = false;
  std::optional<uint64_t> version_floor;
  ExportArguments output;

  // standby
  std::optional<uint64_t> at_least;
  std::optional<uint64_t> discard_after;
  bool force = false;
  bool incomplete = false;
  bool undo = false;
};

// Adds --from and its options to `export`. After parsing, the result gives the
// function that runs the command, or null without --from.
using ExportFrom = std::function<Action(const ExportArguments&)>;
ExportFrom AddExportFromOptions(Command* verb);

}  // namespace kv739::command

#endif  // KV739_CLIENT_COMMAND_BACKUP_BACKUP_H_
