#include "client/command/transfer/bulk_writer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "client/api/requests.h"
#include "client/command/base/walk.h"
#include "kv/collection/members.h"

namespace kv739::command::transfer {
namespace {

constexpr size_t kBatchRecords = 256;
constexpr size_t kBatchBytes = 256 << 10;
// Another batch is sent while less than this is in flight or queued.
constexpr size_t kWindowRecords = 2048;
constexpr size_t kWindowBytes = 8 << 20;
// With a rate, batches are small enough to keep the load even.
constexpr uint64_t kBatchesPerSecond = 50;

// Each may change several pages.
constexpr size_t kElementsPerCommit = 500;

size_t ElementsOfCommit(absl::Span<const kv::Element> elements) {
  size_t count = 0;
  size_t bytes = 0;
  while (count < std::min(elements.size(), kElementsPerCommit) &&
         bytes < kv::kMaxValueBytes) {
    for (const std::string& word : elements[count++]) bytes += word.size();
  }
  return count;
}

void AddElements(const Record& record, absl::Span<const kv::Element> elements,
                 kv::Collection& all) {
  for (const kv::Element& element : elements) kv::AddElement(all, element);
  if (all.type() != kv::ValueType::kStream || record.more ||
      elements.end() != absl::MakeSpan(record.elements).end()) {
    return;
  }
  all.set_last_id(std::max(
      all.last_id(),
      kv::StreamId::Parse(record.last_id).value_or(kv::StreamId()).Order()));
}

// The record may have waited for the cluster, or for the rate.
kv::Millis TimeLeft(const Record& record) {
  if (record.expires_unix_ms == 0) return record.ttl_ms;
  const uint64_t now = absl::ToUnixMillis(absl::Now());
  return std::max(record.expires_unix_ms, now + 1) - now;
}

size_t BytesOf(const Record& record) {
  return record.key.size() + record.value.size();
}

}  // namespace

BulkWriter::BulkWriter(kv739_client* client, const WriteOptions& options)
    : client_(client),
      options_(options),
      batch_size_(options.rate == 0
                      ? kBatchRecords
                      : std::clamp<size_t>(options.rate / kBatchesPerSecond, 1,
                                           kBatchRecords)) {}

BulkWriter::~BulkWriter() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return run_.done(); });
}

bool BulkWriter::Add(Record record) {
  if (kv::IsCollection(record.type) && !EncodeSmall(&record)) {
    return Finish().code == KV739_OK && WriteElements(record);
  }
  batch_bytes_ += BytesOf(record);
  batch_.push_back(std::move(record));
  return (batch_.size() < batch_size_ && batch_bytes_ < kBatchBytes) ||
         SendBatch();
}

bool BulkWriter::EncodeSmall(Record* record) {
  if (record->offset > 0 || record->more) return false;
  kv::CollectionRun run(record->key, {record->type, true, 0, random_()},
                        [&](kv::Collection& all) {
                          AddElements(*record, record->elements, all);
                        });
  if (record->elements.size() > kElementsPerCommit || !run.StartAt({}).ok() ||
      run.done()) {
    return false;
  }
  const auto& steps = run.Next().As<kv::Transaction>()->branches[kv::kThen];
  if (steps.size() > 1) return false;
  record->value = steps.front().value;
  record->elements = {};
  return true;
}

bool BulkWriter::WriteElements(const Record& record) {
  bool creates = record.offset == 0;
  if (creates) {
    skips_collection_ = false;
    collection_random_ = random_();
  }
  using Run = kv::CollectionRun;
  absl::Status status;
  int code = KV739_OK;
  absl::Span<const kv::Element> rest = record.elements;
  while (status.ok() && !skips_collection_) {
    const size_t count = ElementsOfCommit(rest);
    const Run::Part part = record.more || count < rest.size()
                               ? Run::Part::kMoreFollow
                               : Run::Part::kLast;
    Run run(record.key,
            {record.type, creates, TimeLeft(record), collection_random_, part},
            [&](kv::Collection& all) {
              skips_collection_ = creates && options_.if_absent &&
                                  run.root().version != 0 &&
                                  run.state() != Run::State::kUnfinished;
              if (skips_collection_) return;
              AddElements(record, rest.first(count), all);
            });
    status = CompleteRun(client_, options_.timeout_ms, &run, &code);
    if (status.ok() && skips_collection_ &&
        run.state() == Run::State::kUnfinishedAndChanged) {
      status = absl::FailedPreconditionError(absl::StrCat(
          "an earlier import left ", Excerpt(record.key),
          " incomplete, and a client has changed it since; delete or rename "
          "that key, and import again"));
    }
    creates = false;
    rest.remove_prefix(count);
    if (rest.empty()) break;
  }
  const std::lock_guard lock(mutex_);
  if (status.ok()) {
    if (record.offset == 0) {
      ++(skips_collection_ ? counts_.existing : counts_.written);
    }
    return true;
  }
  if (code >= 0) code = KV739_E_REFUSED;
  ++(kv739_maybe_applied(code) != 0 ? counts_.unknown : counts_.failed);
  failure_ = {code, record.Place(), std::string(status.message())};
  return false;
}

WriteFailure BulkWriter::Finish() {
  if (!batch_.empty()) SendBatch();
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return run_.done(); });
  return failure_;
}

WriteCounts BulkWriter::counts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

bool BulkWriter::SendBatch() {
  std::vector<Record> batch = std::exchange(batch_, {});
  const size_t bytes = std::exchange(batch_bytes_, 0);
  std::vector<Write*> ready;
  {
    std::unique_lock lock(mutex_);
    if (options_.rate > 0) {
      // Time that was lost in a stall is not made up for by a burst.
      const auto duration = std::chrono::nanoseconds(
          batch.size() * std::nano::den / options_.rate);
      next_batch_ = std::max(next_batch_ + duration, Clock::now());
      changed_.wait_until(lock, next_batch_, [this] { return failed(); });
    }
    changed_.wait(lock, [this] {
      return failed() ||
             (run_.open() < kWindowRecords && open_bytes_ < kWindowBytes);
    });
    if (failed()) return false;
    open_bytes_ += bytes;
    for (Record& record : batch) {
      const size_t number = run_.Add(record.key, kv::BatchRun::kWrites);
      if (number == writes_.size()) writes_.emplace_back();
      writes_[number] = {this, number, std::move(record)};
    }
    ready = TakeReady();
  }
  kv739_client_hold(client_, 1);
  for (Write* write : ready) Send(write);
  kv739_client_hold(client_, 0);
  return true;
}

std::vector<BulkWriter::Write*> BulkWriter::TakeReady() {
  std::vector<Write*> ready;
  while (const std::optional<size_t> next = run_.Next()) {
    failed() ? run_.End(*next) : ready.push_back(&writes_[*next]);
  }
  sent_ += ready.size();
  return ready;
}

void BulkWriter::Send(Write* write) {
  const kv739_callback done = [](void* context, int code, const kv739_result*) {
    auto* own = static_cast<Write*>(context);
    own->writer->Complete(own, code);
  };
  Record& record = write->record;
  record.ttl_ms = TimeLeft(record);
  kv::Request put{
      {kv::Action::kPut, record.key, record.value, kv::PutOptions(record)}};
  if (kv::IsCollection(record.type) || record.long_key) {
    put.extension = kv::Extend();
  }
  put.of_batch = true;
  // Version 0 means that the key is absent.
  put.options.Set(options_.if_absent ? kv::Option::kIfVersion
                                     : kv::Option::kBlind);
  const int code =
      client::Submit(client_, std::move(put), options_.timeout_ms, done, write);
  if (code != KV739_OK) Complete(write, code);
}

void BulkWriter::Complete(Write* write, int code) {
  std::unique_lock lock(mutex_);
  --sent_;
  progressed_ = progressed_ || code >= 0;
  // The window may hold more than the cluster commits within the timeout.
  const bool waits = (code == KV739_E_OVERLOADED || code == KV739_E_TIMEOUT) &&
                     !failed() &&
                     (sent_ > 0 || std::exchange(progressed_, false));
  if (waits) {
    deferred_.push_back(write);
  } else {
    End(write, code);
  }
  while (failed() && !deferred_.empty()) {
    End(deferred_.front(), KV739_E_OVERLOADED);
    deferred_.pop_front();
  }
  std::vector<Write*> ready = TakeReady();
  // Two for each success, so that the writes in flight can grow again.
  for (int n = code >= 0    ? 2
               : sent_ == 0 ? 1
                            : 0;
       n > 0 && !deferred_.empty(); --n) {
    ready.push_back(deferred_.front());
    deferred_.pop_front();
    ++sent_;
  }
  // With the lock held: the writer may be destroyed as soon as it is released.
  changed_.notify_one();
  lock.unlock();
  for (Write* next : ready) Send(next);
}

void BulkWriter::End(Write* write, int code) {
  const Record record = std::move(write->record);
  if (code >= 0) {
    ++(code == 0 ? counts_.written : counts_.existing);
  } else {
    ++(kv739_maybe_applied(code) != 0 ? counts_.unknown : counts_.failed);
    if (!failed()) failure_ = {code, record.Place(), kv739_last_error()};
  }
  open_bytes_ -= BytesOf(record);
  run_.End(write->number);
}

}  // namespace kv739::command::transfer
