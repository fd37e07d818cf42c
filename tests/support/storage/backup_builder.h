// Writes the files of a backup without a cluster, and keeps the state that they
// must come to.
#ifndef KV739_TESTS_SUPPORT_STORAGE_BACKUP_BUILDER_H_
#define KV739_TESTS_SUPPORT_STORAGE_BACKUP_BUILDER_H_

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "client/backup/files/repository.h"
#include "client/backup/files/state_reader.h"

namespace kv739::backup {

struct ModelValue {
  std::string value;
  kv::Version version = 0;
  kv::Millis expiry = 0;
  bool operator==(const ModelValue&) const = default;
};
using ModelState = std::map<std::string, ModelValue>;

inline absl::StatusOr<ModelState> ReadModelState(StateReader* reader) {
  ModelState state;
  while (true) {
    const absl::StatusOr<const Record*> next = reader->Next();
    if (!next.ok()) return next.status();
    if (*next == nullptr) return state;
    const Record& record = **next;
    const ModelValue value{std::string(record.value), record.version,
                           record.expiry};
    if (!state.emplace(record.key, value).second) {
      return absl::InternalError("a key is returned twice");
    }
  }
}

// A call throws if the repository fails.
class ChainBuilder {
 public:
  struct Event {
    Record::Kind kind = Record::Kind::kPut;
    std::string key;
    kv::Version serial = 0;
    ModelValue value;
  };
  struct Step {
    bool point = true;
    bool counted = false;
    bool notice = false;
  };

  ChainBuilder(Repository* target, uint64_t unix_ms, std::string name = "test")
      : repository(target),
        folder(NewChainName(unix_ms, 0x739)),
        now_ms(unix_ms) {
    head.name = std::move(name);
    head.generation = 7;
  }

  // They all take the next serial, which a put has as its version.
  void Put(const std::string& key, std::string value, kv::Millis expiry = 0) {
    ++serial;
    state[key] = {std::move(value), serial, expiry};
    unsaved.push_back({Record::Kind::kPut, key, serial, state[key]});
  }
  void Touch(const std::string& key, kv::Millis expiry) {
    state.at(key).expiry = expiry;
    unsaved.push_back({Record::Kind::kTouched, key, ++serial, state[key]});
  }
  void Delete(const std::string& key,
              Record::Kind kind = Record::Kind::kDelete) {
    state.erase(key);
    unsaved.push_back({kind, key, ++serial, {}});
  }

  // Begins the chain with the present state.
  void WriteBase(size_t keys_per_file) {
    head.start = CutNow();
    unsaved.clear();
    std::vector<Event> keys;
    for (const auto& [key, value] : state) {
      keys.push_back({Record::Kind::kPut, key, 0, value});
    }
    Sort(&keys);
    for (size_t first = 0; first < keys.size(); first += keys_per_file) {
      const auto begin = keys.begin() + static_cast<ptrdiff_t>(first);
      const auto count =
          static_cast<ptrdiff_t>(std::min(keys_per_file, keys.size() - first));
      next.base.push_back(
          WriteFile(FileName::Kind::kBase, {begin, begin + count}));
    }
  }

  void WriteEvents() {
    if (unsaved.empty()) return;
    Sort(&unsaved);
    next.events.push_back(
        WriteFile(FileName::Kind::kEvents, std::exchange(unsaved, {})));
  }

  // The clocks go on by ten seconds first.
  FileName Commit(Step step) {
    now_ms += 10'000;
    clock += 10'000;
    WriteEvents();
    FileName name =
        Name(step.point ? FileName::Kind::kPoint : FileName::Kind::kManifest);
    Manifest manifest = std::exchange(next, {});
    manifest.name = name.ToString();
    if (last) {
      manifest.previous = last;
    } else {
      manifest.head = head;
    }
    manifest.position.base_slot = kv::kSlotCount;
    manifest.position.saved[raft::GroupId(0)] = serial;
    if (step.point) manifest.point = CutNow();
    if (step.counted) manifest.counted = CountedCut{CutNow(), Checksum()};
    if (step.notice) manifest.notice = repository->WriteNotice(name).value();
    last = repository->WriteManifest(manifest).value();
    ++number;
    return name;
  }

  // Two groups with half of the slots each.
  Cut CutNow() const {
    Cut cut;
    cut.unix_ms = now_ms;
    constexpr uint32_t kHalf = kv::kSlotCount / 2;
    cut.groups[raft::GroupId(0)] = {serial, {{0, kHalf, clock}}, {}, restoring};
    cut.groups[raft::GroupId(1)] = {serial, {{kHalf, kHalf, clock}}};
    return cut;
  }

  ModelState Alive() const {
    ModelState alive = state;
    std::erase_if(alive, [&](const auto& entry) {
      return entry.second.expiry != 0 && entry.second.expiry < clock;
    });
    return alive;
  }

  Repository* repository;
  std::string folder;
  ChainHead head;
  uint64_t now_ms;
  kv::Millis clock = 0;
  kv::Version serial = 0;
  uint64_t number = 1;  // of the next manifest
  uint32_t run = 1;
  bool restoring = false;
  ModelState state;
  std::vector<Event> unsaved;
  Manifest next;
  std::optional<FileRef> last;

 private:
  FileName Name(FileName::Kind kind) {
    const auto part =
        static_cast<uint32_t>(next.base.size() + next.events.size());
    return {folder, number, now_ms, run, part, kind};
  }

  void Sort(std::vector<Event>* events) const {
    const auto order = [&](const Event& event) {
      return std::make_tuple(kv::SlotOf(head.function, event.key),
                             std::cref(event.key), event.serial);
    };
    std::sort(
        events->begin(), events->end(),
        [&](const Event& a, const Event& b) { return order(a) < order(b); });
  }

  FileRef WriteFile(FileName::Kind kind, const std::vector<Event>& events) {
    const std::unique_ptr<RecordWriter> writer =
        RecordWriter::Create(repository->key());
    for (const Event& event : events) {
      writer->Add(
          {{event.value.value, event.value.version, 0, event.value.expiry},
           event.kind,
           kv::SlotOf(head.function, event.key),
           event.key,
           event.serial});
    }
    return repository->Write(Name(kind), writer->Finish(), true).value();
  }

  kv::StateChecksum Checksum() const {
    kv::StateChecksum checksum;
    for (const auto& [key, value] : Alive()) {
      checksum.Add(key, {value.value, value.version, 0, value.expiry});
    }
    return checksum;
  }
};

// A base in two files, and three points with every kind of event.
inline std::vector<FileName> WriteSampleChain(ChainBuilder* chain) {
  chain->Put("kept", "from the base");
  chain->Put("changed", "old");
  chain->Put("deleted", "gone soon");
  chain->Put("expires", "short", chain->clock + 25'000);
  chain->WriteBase(2);
  chain->Commit({.point = false});
  chain->Put("changed", "new");
  chain->next.tokens = {{"a token"}};
  std::vector<FileName> points = {chain->Commit({.counted = true})};
  chain->Delete("deleted");
  chain->Delete("expires", Record::Kind::kExpired);
  points.push_back(chain->Commit({}));
  chain->Put(std::string("\0\xff", 2), std::string("\xff\0", 2));
  chain->Touch("changed", chain->clock + 1'000'000);
  points.push_back(chain->Commit({.counted = true, .notice = true}));
  return points;
}

}  // namespace kv739::backup

#endif  // KV739_TESTS_SUPPORT_STORAGE_BACKUP_BUILDER_H_
