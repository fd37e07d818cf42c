// export --from: the keys of one restore point, on standard output.
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/backup/files/state_reader.h"
#include "client/backup/files/verify.h"
#include "client/command/backup/program/commands.h"
#include "client/command/transfer/encoder.h"

namespace kv739::command {
namespace {

class PointExporter final : private kv::PageSource {
 public:
  explicit PointExporter(const BackupJob& job)
      : job_(job),
        context_(job.reporter.context()),
        prefix_(job.arguments.output.prefix),
        encoder_{job.arguments.output.format == "csv"
                     ? transfer::Format::kCsv
                     : transfer::Format::kJsonLines,
                 job.arguments.output.base64, 0,
                 static_cast<uint64_t>(absl::ToUnixMillis(absl::Now()))},
        page_(encoder_.Header()) {}

  absl::Status Run(const backup::Catalog& catalog);
  bool has_written() const { return has_written_; }

 private:
  static constexpr size_t kPageBytes = 64 << 10;
  static constexpr size_t kMaxSlotBytes = size_t{2} << 30;

  absl::Status CheckScope(const backup::Chain& chain);
  absl::Status CopyKeys(const backup::Chain& chain, const backup::Cut& cut);
  // `clock` is that of the record's slot at `cut_unix_ms`.
  absl::Status Add(const backup::Record& record, uint64_t cut_unix_ms,
                   kv::Millis clock);
  // Pages and their root are in one slot, in any order.
  absl::Status AddCollections();
  const std::string* FindPage(const std::string& key) override;
  void WritePage();
  void Summarize(const backup::FileName& point);

  const BackupJob& job_;
  const Context& context_;
  const std::string& prefix_;
  transfer::Encoder encoder_;
  std::string page_;  // encoded, and not written yet
  bool has_written_ = false;
  uint64_t keys_ = 0;
  uint64_t expired_ = 0;
  // The collections of the current slot.
  kv::Slot slot_ = 0;
  std::map<std::string, kv::Item> roots_;
  std::map<std::string, std::string> pages_;
  size_t slot_bytes_ = 0;
};

absl::Status PointExporter::Run(const backup::Catalog& catalog) {
  const absl::StatusOr<backup::FileName> point = backup::ChooseSoundPoint(
      &job_.repository, catalog,
      {job_.arguments.at_unix_ms, job_.arguments.cut},
      [this](const std::string& line) { job_.reporter.Warn(line); });
  if (!point.ok()) return point.status();
  const absl::StatusOr<backup::Chain> chain = job_.repository.LoadChain(*point);
  if (!chain.ok()) return chain.status();
  if (!chain->newest_point) {
    return absl::DataLossError(point->ToString() + " has no restore point");
  }
  encoder_.redis_prefix = chain->traits.redis_prefix;
  absl::Status status = CheckScope(*chain);
  if (status.ok()) status = CopyKeys(*chain, *chain->newest_point);
  // Context::Finish() reports a failed write.
  if (status.ok() && context_.io.out.good()) Summarize(*point);
  return status;
}

absl::Status PointExporter::CheckScope(const backup::Chain& chain) {
  const std::string& covered = chain.head.prefix;
  if (!absl::StartsWith(prefix_, covered)) {
    const std::string limit = absl::StrCat(
        "the backup has only the keys under '", Escape(covered), "'");
    if (!absl::StartsWith(covered, prefix_)) {
      return absl::InvalidArgumentError("--prefix: " + limit);
    }
    if (!context_.options.json) job_.reporter.Note(limit);
  }
  return absl::OkStatus();
}

absl::Status PointExporter::CopyKeys(const backup::Chain& chain,
                                     const backup::Cut& cut) {
  const std::unique_ptr<backup::StateReader> reader =
      backup::StateReader::Create(&job_.repository, &job_.scratch, chain, cut);
  const std::vector<kv::Millis> clocks = cut.SlotClocks();
  const backup::ReadProgress go_on =
      job_.reporter.ProgressOfReading("exporting");
  for (bool prepared = false; !prepared;) {
    if (!go_on(0, kv::kSlotCount)) return absl::CancelledError("interrupted");
    const absl::StatusOr<bool> done = reader->Prepare();
    if (!done.ok()) return done.status();
    prepared = *done;
  }
  while (context_.io.out.good()) {
    const absl::StatusOr<const backup::Record*> next = reader->Next();
    if (!next.ok()) return next.status();
    if (*next == nullptr) break;
    const backup::Record& record = **next;
    if (!go_on(record.slot, kv::kSlotCount)) {
      return absl::CancelledError("interrupted");
    }
    absl::Status status;
    if (std::exchange(slot_, record.slot) != record.slot) {
      status = AddCollections();
    }
    status.Update(Add(record, cut.unix_ms, clocks[record.slot]));
    if (!status.ok()) return status;
    if (page_.size() >= kPageBytes) WritePage();
  }
  if (absl::Status status = AddCollections(); !status.ok()) return status;
  WritePage();
  return absl::OkStatus();
}

absl::Status PointExporter::Add(const backup::Record& record,
                                uint64_t cut_unix_ms, kv::Millis clock) {
  if (!absl::StartsWith(kv::OwnerOfKey(record.key), prefix_)) {
    return absl::OkStatus();
  }
  if (kv::IsPageKey(record.key)) {
    pages_.emplace(record.key, record.value);
    slot_bytes_ += record.key.size() + record.value.size();
    if (slot_bytes_ <= kMaxSlotBytes) return absl::OkStatus();
    return absl::ResourceExhaustedError(
        absl::StrCat("slot ", slot_,
                     " has more than 2 GiB of collections; restore the "
                     "backup, and export from the cluster"));
  }
  kv::ItemView item = record.item();
  if (record.expiry != 0) {
    const uint64_t expires_unix_ms = cut_unix_ms + (record.expiry - clock);
    if (expires_unix_ms <= encoder_.unix_ms) {
      ++expired_;
      return absl::OkStatus();
    }
    item.ttl_ms = expires_unix_ms - encoder_.unix_ms;
  }
  ++keys_;
  if (!kv::IsCollection(item.type)) {
    return encoder_.Append(record.key, item, &page_);
  }
  roots_.emplace(record.key, item.Copy());
  return absl::OkStatus();
}

const std::string* PointExporter::FindPage(const std::string& key) {
  return &pages_[key];
}

absl::Status PointExporter::AddCollections() {
  for (const auto& [key, root] : roots_) {
    for (transfer::Encoder::Position position; position.more;) {
      kv::Collection all(this, key, root.type, /*random=*/0);
      all.Load(root.value);
      auto next =
          encoder_.AppendElements(key, root.ttl_ms, all, position, &page_);
      if (!next.ok()) return next.status();
      if (!all.fault().empty()) return absl::DataLossError(all.fault());
      position = *std::move(next);
      if (page_.size() >= kPageBytes) WritePage();
    }
  }
  roots_.clear();
  pages_.clear();
  slot_bytes_ = 0;
  return absl::OkStatus();
}

void PointExporter::WritePage() {
  context_.Write(page_);
  page_.clear();
  has_written_ = true;
}

// On standard error, also as JSON: standard output holds the data.
void PointExporter::Summarize(const backup::FileName& point) {
  job_.reporter.ClearProgress();
  if (context_.options.json) {
    Json json = {{"exported", keys_},
                 {"stale", false},
                 {"missing_slots", ""},
                 {"point", PointJson(point)},
                 {"expired", expired_}};
    context_.io.err << json << std::endl;
    return;
  }
  job_.reporter.Note(absl::StrCat(
      "exported ", Count(keys_, "key"), " of ",
      PointText(point.number, point.unix_ms),
      expired_ > 0 ? "; left out " + Count(expired_, "expired key") : ""));
}

}  // namespace

absl::Status RunExport(const BackupJob& job) {
  const absl::StatusOr<backup::Catalog> catalog = job.repository.List();
  if (!catalog.ok()) return catalog.status();
  PointExporter exporter(job);
  absl::Status status = exporter.Run(*catalog);
  if (status.ok()) return status;
  std::string message(status.message());
  if (exporter.has_written()) message += "; the export is incomplete";
  if (absl::IsDataLoss(status)) {
    const auto whole = backup::NewestWholePoint(&job.repository, *catalog);
    message += whole ? "; the newest intact one is " +
                           PointText(whole->number, whole->unix_ms)
                     : "; no restore point is intact";
  }
  return {status.code(), message};
}

}  // namespace kv739::command
