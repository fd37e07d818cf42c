#include "client/command/transfer/bulk_writer.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/api/requests.h"

namespace kv739::command::transfer {
namespace {

constexpr size_t kBatchRecords = 256;
constexpr size_t kBatchBytes = 256 << 10;
// Another batch is sent while less than this is in flight or queued.
constexpr size_t kWindowRecords = 2048;
constexpr size_t kWindowBytes = 8 << 20;
// With a rate, batches are small enough to keep the load even.
constexpr uint64_t kBatchesPerSecond = 50;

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
  batch_bytes_ += BytesOf(record);
  batch_.push_back(std::move(record));
  return (batch_.size() < batch_size_ && batch_bytes_ < kBatchBytes) ||
         SendBatch();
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
  return ready;
}

void BulkWriter::Send(Write* write) {
  const kv739_callback done = [](void* context, int code, const kv739_result*) {
    auto* own = static_cast<Write*>(context);
    own->writer->Complete(own, code);
  };
  const Record& record = write->record;
  kv::Request put{
      {kv::Action::kPut, record.key, record.value, kv::PutOptions(record)}};
  // Version 0 means that the key is absent.
  put.options.Set(options_.if_absent ? kv::Option::kIfVersion
                                     : kv::Option::kBlind);
  const int code =
      client::Submit(client_, std::move(put), options_.timeout_ms, done, write);
  if (code != KV739_OK) Complete(write, code);
}

void BulkWriter::Complete(Write* write, int code) {
  std::unique_lock lock(mutex_);
  const Record record = std::move(write->record);
  if (code >= 0) {
    ++(code == 0 ? counts_.written : counts_.existing);
  } else {
    ++(kv739_maybe_applied(code) != 0 ? counts_.unknown : counts_.failed);
    if (!failed()) failure_ = {code, record.Place(), kv739_last_error()};
  }
  open_bytes_ -= BytesOf(record);
  run_.End(write->number);
  const std::vector<Write*> ready = TakeReady();
  // With the lock held: the writer may be destroyed as soon as it is released.
  changed_.notify_one();
  lock.unlock();
  for (Write* next : ready) Send(next);
}

}  // namespace kv739::command::transfer
