#include "client/backup/chain_writer.h"

#include <utility>

namespace kv739::backup {

ChainWriter::ChainWriter(FileSequence* files, std::string folder, Chain chain)
    : files_(*files),
      folder_(std::move(folder)),
      chain_(std::move(chain)),
      start_serials_(chain_.head.start.SlotSerials()),
      position_(chain_.position) {}

void ChainWriter::AddPage(const kv::ScanPage& page) {
  for (const kv::ScanPage::Entry& entry : page.entries) {
    if (base_ == nullptr) {  // the last page goes beyond `file_bytes`
      base_ = RecordWriter::Create(files_.repository->key(),
                                   files_.file_bytes / 8 * 9);
    }
    base_->Add({entry.View(), Record::Kind::kPut,
                kv::SlotOf(chain_.head.function, entry.key), entry.key});
  }
  position_.base_slot = page.more ? page.next_slot : kv::kSlotCount;
  position_.base_from = page.more ? page.next_from : "";
}

absl::Status ChainWriter::WriteFile(FileName name, RecordWriter* records,
                                    std::vector<FileRef>* files) {
  name.part = static_cast<uint32_t>(files->size());
  // A base is read back as a whole before it has a restore point.
  absl::StatusOr<FileRef> file = files_.repository->Write(
      name, records->Finish(),
      /*read_back=*/name.kind != FileName::Kind::kBase);
  if (!file.ok()) return file.status();
  files_.stored_bytes += file->bytes;
  files->push_back(*std::move(file));
  return absl::OkStatus();
}

absl::Status ChainWriter::WriteEvents(FileName name, const EventBatch& events,
                                      std::vector<FileRef>* files) {
  name.kind = FileName::Kind::kEvents;
  std::unique_ptr<RecordWriter> records;
  for (const Record& event : events.events) {
    // The base has it, and perhaps a later change whose event is not here.
    if (event.serial <= start_serials_[event.slot]) continue;
    if (records == nullptr)
      records = RecordWriter::Create(files_.repository->key());
    records->Add(event);
    if (records->raw_bytes() < 2 * files_.file_bytes) continue;
    absl::Status status =
        WriteFile(name, std::exchange(records, nullptr).get(), files);
    if (!status.ok()) return status;
  }
  if (records == nullptr) return absl::OkStatus();
  return WriteFile(name, records.get(), files);
}

absl::StatusOr<FileName> ChainWriter::Commit(const EventBatch& events,
                                             const FeedReader& feed,
                                             Contents contents) {
  FileName name{folder_, files_.next_number++,
                contents.point ? contents.point->unix_ms : contents.unix_ms,
                files_.run};
  Manifest manifest;
  absl::Status status = WriteEvents(name, events, &manifest.events);
  if (status.ok() && base_ != nullptr) {
    name.kind = FileName::Kind::kBase;
    status =
        WriteFile(name, std::exchange(base_, nullptr).get(), &manifest.base);
  }
  if (!status.ok()) return status;

  name.kind =
      contents.point ? FileName::Kind::kPoint : FileName::Kind::kManifest;
  manifest.name = name.ToString();
  if (chain_.last.name.empty()) {
    manifest.head = chain_.head;
  } else {
    manifest.previous = chain_.last;
  }
  position_.saved = feed.read();
  position_.needed = feed.needed();
  position_.has_point = position_.has_point || contents.point.has_value();
  manifest.position = position_;
  if (contents.point && contents.tokens != chain_.tokens) {
    manifest.tokens = std::move(contents.tokens);
  }
  if (contents.point && contents.namespaces != chain_.namespaces) {
    manifest.namespaces = std::move(contents.namespaces);
  }
  if (contents.point && contents.traits != chain_.traits) {
    manifest.traits = std::move(contents.traits);
  }
  manifest.point = std::move(contents.point);
  manifest.counted = std::move(contents.counted);
  manifest.mismatch = contents.mismatch;
  if (contents.ends_run) {
    absl::StatusOr<FileRef> notice = files_.repository->WriteNotice(name);
    if (!notice.ok()) return notice.status();
    files_.stored_bytes += notice->bytes;
    manifest.notice = *std::move(notice);
  }
  absl::StatusOr<FileRef> file = files_.repository->WriteManifest(manifest);
  if (!file.ok()) return file.status();
  files_.stored_bytes += file->bytes;
  chain_.Add(manifest, *std::move(file));
  return name;
}

}  // namespace kv739::backup
