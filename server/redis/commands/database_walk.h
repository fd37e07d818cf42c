// The base of the commands that visit all keys of a database.
//
// A request for a slot is cheap, but there are 4096 slots. A request for a
// range covers all slots, but looks up each key on its own. So a walk from the
// start first reads the keys as a range, if they are few. Otherwise it goes
// through the slots in order, and requests the next ones ahead.
//
// Threads: the listener's.
#ifndef KV739_SERVER_REDIS_COMMANDS_DATABASE_WALK_H_
#define KV739_SERVER_REDIS_COMMANDS_DATABASE_WALK_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "kv/request/request.h"
#include "server/redis/commands/command.h"
#include "server/redis/commands/services.h"

namespace kv739::redis {

// A set of stored keys.
struct KeyScope {
  // The keys of `database` that start with `key_prefix`.
  static KeyScope Of(Database database, absl::string_view key_prefix = "");
  // The keys of all databases, without the scripts.
  static KeyScope All(kv::RedisPrefix stem) { return {"", stem, 1}; }

  bool Hides(absl::string_view stored) const {
    return ReservedNumber(stem, stored) < hidden;
  }
  // The scope as one or two ranges, before and after the hidden keys.
  std::vector<kv::ScanRequest> Ranges() const;

  std::string prefix;
  kv::RedisPrefix stem = kv::RedisPrefix::kLong;
  uint8_t hidden = 0;  // the reserved prefixes below this number are left out
};

// Must be owned by a shared_ptr. Its pending requests keep it alive.
class DatabaseWalk : public std::enable_shared_from_this<DatabaseWalk> {
 public:
  using Entries = std::vector<kv::ScanPage::Entry>;

  virtual ~DatabaseWalk() = default;

 protected:
  DatabaseWalk(ClusterContext context, KeyScope scope);

  // False: the caller lacks the permission for the scope, and has its reply.
  bool CheckAccess(bool writes);
  // No key can be in it. The walk must not be started then.
  bool IsEmptyScope() const;
  // At the first key. Up to `small_size` keys are read in one step.
  void Start(uint32_t small_size = 2 * kv::kSlotCount);
  // `from` is empty, or a key of the slot.
  void StartAt(uint32_t slot, std::string from);

  // Takes the next stored keys, which may be none. The position is after them
  // already. False pauses the walk; at the end it must.
  virtual bool Visit(Entries entries) = 0;
  virtual void Fail(const kv::Result& failure);

  // The position.
  uint32_t slot() const { return slot_; }
  bool inside_slot() const { return !from_.empty(); }
  bool at_end() const { return slot_ == kv::kSlotCount; }

  void SkipRestOfSlot();
  // After a pause, unless at_end().
  void Resume();
  // Ends the command. Requests in flight are ignored.
  void Finish(std::string reply);

  const KeyScope& scope() const { return scope_; }
  // The call of a script has no connection, and its id is 0.
  bool IsClientGone() const {
    const uint64_t id = context_.client->id;
    return id != 0 && !services().clients.contains(id);
  }
  Protocol protocol() const { return protocol_; }
  Services& services() const { return *context_.services; }
  absl::Duration Now() const { return services().backend->MonotonicTime(); }
  void Execute(kv::Request request, absl::Duration time_left,
               Backend::Done done);

 private:
  // Null: not requested. Empty: in flight.
  using Response = std::shared_ptr<std::optional<kv::Result>>;

  absl::Duration TimeLeft() const;
  void ReadRanges(std::vector<kv::ScanRequest> ranges, uint32_t max_keys,
                  Entries found);
  void Advance();
  void RequestAhead();
  void RequestPage(uint32_t slot, const std::string& from, Entries found,
                   const Response& response);
  Entries TakePage(kv::ScanPage& page);
  void EnterNextSlot();

  ClusterContext context_;
  const std::shared_ptr<const Identity> identity_;
  const Protocol protocol_;
  const KeyScope scope_;

  uint32_t slot_ = 0;
  std::string from_;
  std::deque<Response> ahead_;  // for `slot_` and the next slots
  size_t slots_visited_ = 0;
  size_t keys_in_slot_ = 0;
  uint32_t first_page_keys_;
  absl::Duration progress_at_;
  bool paused_ = false;
};

}  // namespace kv739::redis

#endif  // KV739_SERVER_REDIS_COMMANDS_DATABASE_WALK_H_
