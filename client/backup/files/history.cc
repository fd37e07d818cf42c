#include "client/backup/files/history.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/backup/files/chain_list.h"
#include "client/backup/files/record_reader.h"

namespace kv739::backup {
namespace {

constexpr uint64_t kMaxHistoryBytes = 64 << 20;

// A cut, as far as it concerns one slot.
struct SlotAtCut {
  SlotAtCut() = default;
  SlotAtCut(const Cut& cut, kv::Slot slot)
      : unix_ms(cut.unix_ms),
        serial(cut.SlotSerials()[slot]),
        clock(cut.SlotClocks()[slot]) {}

  uint64_t unix_ms = 0;
  kv::Version serial = 0;
  kv::Millis clock = 0;
};

// What a chain's manifests have for one slot. The lists are newest first.
struct SlotChain {
  SlotAtCut start;
  std::vector<std::pair<SlotAtCut, FileName>> points;
  std::vector<FileRef> base;
  std::vector<FileRef> events;

  // Slot clocks stand still at times, so the nearest cut gives the best date.
  uint64_t DateOf(kv::Millis expiry, kv::Version serial) const {
    const auto before = std::partition_point(
        points.begin(), points.end(),
        [&](const auto& point) { return point.first.serial >= serial; });
    const SlotAtCut& cut = points.empty()             ? start
                           : before == points.begin() ? before->first
                                                      : (before - 1)->first;
    const uint64_t date = cut.unix_ms + expiry;
    return date - std::min(date, cut.clock);
  }
};

class HistoryReader {
 public:
  HistoryReader(Repository* repository, absl::string_view key,
                const HistoryOptions* options)
      : repository_(*repository), options_(*options) {
    wanted_.key = key;
  }

  absl::StatusOr<KeyHistory> Run() {
    const absl::StatusOr<Catalog> catalog = repository_.List();
    if (!catalog.ok()) return catalog.status();
    for (const Catalog::File& file : catalog->files) total_ += file.bytes;
    const absl::StatusOr<std::vector<ChainInfo>> chains = ListChains(
        &repository_, *catalog,
        [this](uint64_t /*done*/, uint64_t /*total*/) { return Report(0); });
    if (!chains.ok()) return chains.status();
    if (chains->empty()) {
      return absl::NotFoundError(
          absl::StrCat("there is no backup in ", repository_.storage().url()));
    }
    auto chain = chains->rbegin();
    for (const FileName& last : catalog->LastManifests()) {
      absl::Status status = Visit(*chain++, last);
      if (IsFileProblem(status)) {
        history_.errors.push_back(std::move(status));
      } else if (!status.ok()) {
        return status;
      }
    }
    if (history_.errors.size() == chains->size() && entries_.empty()) {
      return history_.errors.front();
    }
    Finish();
    return std::move(history_);
  }

 private:
  // Serials can be compared only within a generation. Older ones rank lower.
  using Moment = std::pair<int, kv::Version>;

  absl::Status Visit(const ChainInfo& info, const FileName& last) {
    if (!info.error.ok()) return info.error;
    if (wanted_.key.substr(0, info.prefix.size()) != info.prefix) {
      return absl::OkStatus();
    }
    ++history_.chains;
    if (finished_) return absl::OkStatus();
    rank_ =
        ranks_.try_emplace(info.generation, -static_cast<int>(ranks_.size()))
            .first->second;
    wanted_.slot = kv::SlotOf(info.function, wanted_.key);
    const absl::StatusOr<SlotChain> chain = Load(last);
    if (!chain.ok()) return chain.status();
    for (const auto& [cut, name] : chain->points) {
      points_[{{rank_, cut.serial}, cut.unix_ms}] = name;
    }
    // This chain was needed only for the point before the oldest entry.
    finished_ = history_.truncated;
    return finished_ ? absl::OkStatus() : ReadKey(info, *chain);
  }

  absl::StatusOr<SlotChain> Load(const FileName& last) {
    SlotChain chain;
    absl::Status status =
        repository_.WalkBack(last, [&](const StoredManifest& stored) {
          const Manifest& manifest = stored.manifest;
          if (manifest.head) {
            chain.start = SlotAtCut(manifest.head->start, wanted_.slot);
          }
          if (manifest.point) {
            chain.points.emplace_back(
                SlotAtCut(*manifest.point, wanted_.slot),
                FileName::Parse(manifest.name).value_or(FileName()));
          }
          chain.base.insert(chain.base.end(), manifest.base.rbegin(),
                            manifest.base.rend());
          chain.events.insert(chain.events.end(), manifest.events.begin(),
                              manifest.events.end());
          return Report(stored.file.bytes);
        });
    if (!status.ok()) return status;
    return chain;
  }

  absl::Status ReadKey(const ChainInfo& info, const SlotChain& chain) {
    const absl::StatusOr<std::optional<KeyChange>> copied =
        FindInBase(info, chain);
    if (!copied.ok()) return copied.status();
    std::optional<KeyChange> base = *copied;
    // The base may have seen events of its own chain; it is shown after them.
    kv::Version base_serial = chain.start.serial;
    bool changed_early = false;
    for (const FileRef& file : chain.events) {
      const absl::StatusOr<int> read =
          Scan(file, /*base=*/false, [&](const Record& event) {
            if (base && event.kind == Record::Kind::kPut &&
                event.version <= base->version) {
              base_serial = std::max(base_serial, event.serial);
            }
            changed_early = changed_early || chain.points.empty() ||
                            event.serial <= chain.points.back().first.serial;
            Keep(event.serial, Describe(info, chain, event));
          });
      if (!read.ok()) return read.status();
    }
    if (!base && !changed_early && !chain.points.empty()) {
      Record absent;
      absent.kind = Record::Kind::kDelete;
      base = Describe(info, chain, absent);
    }
    if (base) Keep(base_serial, *std::move(base));
    return absl::OkStatus();
  }

  // A binary search, since the files are in the order of their keys.
  absl::StatusOr<std::optional<KeyChange>> FindInBase(const ChainInfo& info,
                                                      const SlotChain& chain) {
    std::optional<KeyChange> found;
    std::vector<FileRef> files = chain.base;
    while (!found && !files.empty()) {
      const auto middle = files.begin() + std::ssize(files) / 2;
      const absl::StatusOr<int> side = Scan(
          *middle, /*base=*/true,
          [&](const Record& record) { found = Describe(info, chain, record); });
      if (!side.ok()) return side.status();
      // `files` is in descending order.
      files.erase(*side < 0 ? files.begin() : middle,
                  *side > 0 ? files.end() : middle + 1);
    }
    return found;
  }

  // Visits the key's records. Positive if the file has only earlier keys,
  // negative if it has a later one, and otherwise 0.
  template <typename Visitor>
  absl::StatusOr<int> Scan(const FileRef& file, bool base, Visitor visit) {
    if (!Report(file.bytes)) return absl::CancelledError("cancelled");
    absl::StatusOr<std::string> bytes = repository_.Read(file);
    if (!bytes.ok()) return bytes.status();
    RecordReader reader(base, std::nullopt);
    absl::Status status =
        reader.Open(file.name, *std::move(bytes), repository_.key());
    if (!status.ok()) return status;
    for (int side = 0; true;) {
      const absl::StatusOr<bool> more = reader.Next();
      if (!more.ok()) return more.status();
      if (!*more) return side;
      side = CompareKeys(wanted_, reader.record());
      if (side < 0) return side;
      if (side == 0) visit(reader.record());
    }
  }

  static KeyChange Describe(const ChainInfo& info, const SlotChain& chain,
                            const Record& record) {
    KeyChange change{record.Copy()};
    change.expiry = 0;
    change.chain = info.folder;
    change.in_base = record.serial == 0;
    change.kind = record.kind;
    if (record.exists() && record.expiry != 0) {
      change.expires_unix_ms = chain.DateOf(record.expiry, record.serial);
    }
    if (change.in_base) change.first_point = info.first_point;
    return change;
  }

  static bool IsAbsence(const KeyChange& change) {
    return change.in_base && change.kind == Record::Kind::kDelete;
  }

  // An event that two files or two chains have is kept once.
  void Keep(kv::Version serial, KeyChange change) {
    const uint64_t base_order = change.in_base ? ~history_.chains : 0;
    KeyChange& entry = entries_[{{rank_, serial}, base_order}];
    value_bytes_ += change.value.size() - entry.value.size();
    entry = std::move(change);
    while (entries_.size() > options_.limit ||
           value_bytes_ > kMaxHistoryBytes) {
      const KeyChange& oldest = entries_.begin()->second;
      if (!IsAbsence(oldest)) history_.truncated = true;
      value_bytes_ -= oldest.value.size();
      entries_.erase(entries_.begin());
    }
  }

  void Finish() {
    bool existed = history_.truncated;
    for (auto& [order, change] : entries_) {
      if (IsAbsence(change) && !existed) continue;
      existed = change.kind == Record::Kind::kPut ||
                change.kind == Record::Kind::kTouched;
      const Moment& moment = order.first;
      const auto next = points_.lower_bound({moment, 0});
      if (!change.in_base) {
        if (next != points_.end() && next->first.first.first == moment.first) {
          change.first_point = next->second;
        }
        if (next != points_.begin()) {
          change.point_before = std::prev(next)->second;
        }
      }
      history_.changes.push_back(std::move(change));
    }
  }

  bool Report(uint64_t bytes) {
    done_ = std::min(done_ + bytes, total_);
    return !options_.progress || options_.progress(done_, total_);
  }

  Repository& repository_;
  const HistoryOptions& options_;
  Record wanted_;
  std::map<uint64_t, int> ranks_;  // by generation
  int rank_ = 0;                   // of the chain that is being read
  std::map<std::pair<Moment, uint64_t>, FileName> points_;  // then by date
  // At one moment the event comes first, then the bases from old to new.
  std::map<std::pair<Moment, uint64_t>, KeyChange> entries_;
  uint64_t value_bytes_ = 0;
  bool finished_ = false;
  uint64_t done_ = 0;
  uint64_t total_ = 0;
  KeyHistory history_;
};

}  // namespace

absl::StatusOr<KeyHistory> ReadKeyHistory(Repository* repository,
                                          absl::string_view key,
                                          const HistoryOptions& options) {
  return HistoryReader(repository, key, &options).Run();
}

}  // namespace kv739::backup
