// Reads the keys of one Redis server, a page of SCAN at a time: first their
// types, then the sizes of the strings and hashes, and then only the values
// that fit. Collections are read in parts.
#ifndef KV739_CLIENT_COMMAND_TRANSFER_REDIS_SERVER_SCAN_H_
#define KV739_CLIENT_COMMAND_TRANSFER_REDIS_SERVER_SCAN_H_

#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/command/transfer/record.h"
#include "client/command/transfer/redis/connection.h"
#include "client/command/transfer/redis/redis_source.h"

namespace kv739::command::transfer::redis {

class ServerScan {
 public:
  // Both outlive the scan.
  ServerScan(Connection* connection, const ScanOptions& options)
      : connection_(*connection), options_(options) {}

  // False after the last key.
  absl::StatusOr<bool> Next(Record* record);

 private:
  struct Entry {
    Record record;
    size_t size = 0;     // of the value
    size_t fields = 0;   // of a hash
    bool wanted = true;  // more is to be read about it

    std::string cursor;  // in a collection, after its first part
    // Of a stream with consumer groups: its element "counts", and after its
    // entries the groups whose pending entries are yet to be read.
    kv::Element counts;
    std::vector<std::string> groups;
    bool IsCollection() const {
      return wanted && kv::IsCollection(record.type);
    }
    void Vanish();
    void CheckSize(size_t value_size);
  };

  absl::Status ReadPage();
  bool IsRepeated(const std::string& key);
  // Sends `command` for each wanted key, or `for_hash` if it holds a hash.
  // `take` is false for a wrong reply.
  absl::Status AskAll(const char* command, const char* for_hash,
                      absl::FunctionRef<bool(const redisReply&, Entry*)> take);
  // Adds up their fields, since Redis does not tell the size of a hash.
  absl::Status MeasureHashes();
  absl::Status Measure(const std::vector<Entry*>& hashes);
  // The reply to HPTTL. A field's own time to live makes the key bad.
  absl::Status ReceiveFieldExpiries(Entry* hash);
  // The next part of the first entry, in server_scan_elements.cc.
  absl::Status ReadElements(Record* part);
  absl::Status ReadStreamState(Entry* stream);
  absl::Status ReadGroups(Entry* stream, Record* part);
  absl::Status ReadPending(Entry* stream, Record* part);
  absl::Status RequestElements(Entry* entry, Record* part);
  void RequestValues();
  absl::Status ReceiveHash(Entry* entry);
  absl::Status ReceiveValue(Entry* entry);
  absl::Status ReceiveTimeToLive(Entry* entry);

  Connection& connection_;
  const ScanOptions& options_;
  std::string cursor_ = "0";
  bool last_page_ = false;
  bool fields_can_expire_ = true;  // until the server rejects HPTTL
  std::deque<Entry> page_;
  size_t requested_ = 0;  // first entries of the page; their replies are due
  absl::Time requested_at_;
  // The keys that SCAN returned last, and those before them.
  absl::flat_hash_set<std::string> recent_;
  absl::flat_hash_set<std::string> earlier_;
};

}  // namespace kv739::command::transfer::redis

#endif  // KV739_CLIENT_COMMAND_TRANSFER_REDIS_SERVER_SCAN_H_
