// The ranges of lib739kv.h: pages, counting and deleting.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "client/api/errors.h"
#include "client/api/handle.h"
#include "client/api/pages.h"
#include "kv/base/key_prefix.h"
#include "kv/request/key_walk.h"

// A step in flight has its own reference.
struct kv739_range_job {
  std::shared_ptr<kv739::kv::KeyWalk> job;
};

namespace kv739::client {
namespace {

static_assert(KV739_MAX_LISTED_KEY == kv::kMaxLongKeyBytes);

constexpr int kRangePageFlags =
    KV739_SCAN_KEYS_ONLY | KV739_SCAN_STALE | KV739_RANGE_REVERSE;

struct RangeArguments {
  kv739_slice from;
  kv739_slice to;
  int flags = 0;
  size_t max_keys = 0;

  int Make(int allowed_flags, kv::Request* request) const;
};

int RangeArguments::Make(int allowed_flags, kv::Request* request) const {
  if ((flags & ~allowed_flags) != 0) {
    return Fail(KV739_E_INVALID,
                absl::StrCat("this call does not take the flags ", flags));
  }
  kv::ScanRequest range;
  if (const int code = CopyBytes(from.data, from.length, KV739_MAX_BOUND,
                                 "lower bound", &range.from)) {
    return code;
  }
  if (const int code = CopyBytes(to.data, to.length, KV739_MAX_BOUND,
                                 "upper bound", &range.to)) {
    return code;
  }
  range.max_keys =
      static_cast<uint32_t>(std::min<size_t>(max_keys, kv::kMaxScanKeys));
  range.keys_only = (flags & KV739_SCAN_KEYS_ONLY) != 0;
  range.reverse = (flags & KV739_RANGE_REVERSE) != 0;
  *request =
      kv::RangeRequest(std::move(range), (flags & KV739_SCAN_STALE) != 0);
  const absl::Status valid = kv::Validate(*request);
  return valid.ok() ? KV739_OK
                    : Fail(KV739_E_INVALID, std::string(valid.message()));
}

int OpenRangeJob(const RangeArguments& arguments, kv739_range_job* job) {
  const bool deletes = (arguments.flags & KV739_RANGE_DELETE) != 0;
  kv::Request request;
  if (const int code = arguments.Make(
          deletes ? KV739_RANGE_DELETE : KV739_SCAN_STALE, &request)) {
    return code;
  }
  job->job = std::make_shared<kv::KeyWalk>(
      deletes ? kv::KeyWalk::Kind::kDelete : kv::KeyWalk::Kind::kCount,
      std::move(request));
  return KV739_OK;
}

int CheckRangeJob(const kv739_range_job* job) {
  return job != nullptr && !job->job->done()
             ? KV739_OK
             : Fail(KV739_E_INVALID,
                    "the job is NULL or has already completed");
}

int EndRangeStep(kv::KeyWalk* job, Operation* step) {
  if (!job->Add(step->result)) return Collect(step, nullptr);
  return job->done() ? KV739_OK : KV739_PENDING;
}

class AsyncRangeStep : public Operation {
 public:
  AsyncRangeStep(std::shared_ptr<kv::KeyWalk> job, kv739_callback done,
                 void* context)
      : Operation(job->Next()),
        job_(std::move(job)),
        done_(done),
        context_(context) {}

  void Finished() noexcept override {
    done_(context_, EndRangeStep(job_.get(), this), nullptr);
  }

 private:
  const std::shared_ptr<kv::KeyWalk> job_;
  const kv739_callback done_;
  void* const context_;
};

int RunRangeJob(kv739_client* client, const RangeArguments& arguments,
                int timeout_ms, uint64_t* keys) {
  kv739_range_job job;
  int code = Guarded([&] { return OpenRangeJob(arguments, &job); });
  if (code == KV739_OK) code = KV739_PENDING;
  while (code == KV739_PENDING) {
    code = kv739_client_range_step(client, &job, timeout_ms);
  }
  if (keys != nullptr) *keys = job.job == nullptr ? 0 : job.job->keys();
  return code;
}

std::optional<kv::RangeMethod> MethodOfPage(const kv739_scan_result* result) {
  return result == nullptr ? std::nullopt : result->page->method;
}

}  // namespace
}  // namespace kv739::client

using namespace kv739::client;  // NOLINT: the names of this file

extern "C" {

size_t kv739_prefix_end(const void* prefix, size_t prefix_length, char* end) {
  size_t length = 0;
  if (prefix == nullptr || end == nullptr) return length;
  Guarded([&] {
    length =
        kv739::kv::PrefixEnd({static_cast<const char*>(prefix), prefix_length})
            .copy(end, prefix_length);
    return KV739_OK;
  });
  return length;
}

int kv739_client_range(kv739_client* client, const void* from,
                       size_t from_length, const void* to, size_t to_length,
                       size_t max_keys, int flags, int timeout_ms,
                       kv739_scan_result** result) {
  return Guarded([&] {
    if (result != nullptr) *result = nullptr;
    std::shared_ptr<Client> own;
    kv739::kv::Request request;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    const RangeArguments range{
        {from, from_length}, {to, to_length}, flags, max_keys};
    if (const int code = range.Make(kRangePageFlags, &request)) return code;
    const auto done = RunSync(own.get(), std::move(request), timeout_ms);
    if (const int code = CollectPage(done.get(), own->max_listed_key())) {
      return code;
    }
    if (result != nullptr) {
      *result = new kv739_scan_result{std::move(done->result.page)};
    }
    return KV739_OK;
  });
}

int kv739_client_range_async(kv739_client* client, const void* from,
                             size_t from_length, const void* to,
                             size_t to_length, size_t max_keys, int flags,
                             int timeout_ms, kv739_scan_callback done,
                             void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    kv739::kv::Request request;
    if (const int code = Enter(client, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    const RangeArguments range{
        {from, from_length}, {to, to_length}, flags, max_keys};
    if (const int code = range.Make(kRangePageFlags, &request)) return code;
    return Start(own.get(),
                 std::make_shared<AsyncPage>(
                     std::move(request), own->max_listed_key(), done, context),
                 timeout_ms);
  });
}

const char* kv739_scan_result_next_key(const kv739_scan_result* result,
                                       size_t* length) {
  const bool more = kv739_scan_result_more(result) != 0;
  if (length != nullptr) *length = more ? result->page->next_from.size() : 0;
  return more ? result->page->next_from.c_str() : "";
}

const char* kv739_scan_result_method(const kv739_scan_result* result) {
  const auto method = MethodOfPage(result);
  return method ? kv739::kv::NameOf(*method) : "";
}

int kv739_scan_result_slow(const kv739_scan_result* result) {
  const auto method = MethodOfPage(result);
  return method && kv739::kv::IsSlow(*method) ? 1 : 0;
}

const char* kv739_scan_result_advice(const kv739_scan_result* result) {
  const auto method = MethodOfPage(result);
  return method ? kv739::kv::AdviceFor(*method) : "";
}

int kv739_client_range_count(kv739_client* client, const void* from,
                             size_t from_length, const void* to,
                             size_t to_length, int flags, int timeout_ms,
                             uint64_t* count) {
  if ((flags & KV739_RANGE_DELETE) != 0) {
    if (count != nullptr) *count = 0;
    return Guarded([] {
      return Fail(KV739_E_INVALID, "a count does not take KV739_RANGE_DELETE");
    });
  }
  return RunRangeJob(client, {{from, from_length}, {to, to_length}, flags},
                     timeout_ms, count);
}

int kv739_client_range_delete(kv739_client* client, const void* from,
                              size_t from_length, const void* to,
                              size_t to_length, int timeout_ms,
                              uint64_t* deleted) {
  return RunRangeJob(client,
                     {{from, from_length}, {to, to_length}, KV739_RANGE_DELETE},
                     timeout_ms, deleted);
}

int kv739_range_job_new(const void* from, size_t from_length, const void* to,
                        size_t to_length, int flags, kv739_range_job** job) {
  return Guarded([&] {
    if (job == nullptr) return Fail(KV739_E_INVALID, "`job` is NULL");
    *job = nullptr;
    auto made = std::make_unique<kv739_range_job>();
    const int code =
        OpenRangeJob({{from, from_length}, {to, to_length}, flags}, made.get());
    if (code == KV739_OK) *job = made.release();
    return code;
  });
}

int kv739_client_range_step(kv739_client* client, kv739_range_job* job,
                            int timeout_ms) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, true, &own)) return code;
    if (const int code = CheckRangeJob(job)) return code;
    return EndRangeStep(job->job.get(),
                        RunSync(own.get(), job->job->Next(), timeout_ms).get());
  });
}

int kv739_client_range_step_async(kv739_client* client, kv739_range_job* job,
                                  int timeout_ms, kv739_callback done,
                                  void* context) {
  return Guarded([&] {
    std::shared_ptr<Client> own;
    if (const int code = Enter(client, timeout_ms, false, &own)) return code;
    if (done == nullptr) return Fail(KV739_E_INVALID, "the callback is NULL");
    if (const int code = CheckRangeJob(job)) return code;
    return Start(own.get(),
                 std::make_shared<AsyncRangeStep>(job->job, done, context),
                 timeout_ms);
  });
}

uint64_t kv739_range_job_keys(const kv739_range_job* job) {
  return job == nullptr ? 0 : job->job->keys();
}

const char* kv739_range_job_advice(const kv739_range_job* job) {
  return job == nullptr ? "" : kv739::kv::AdviceFor(job->job->method());
}

void kv739_range_job_free(kv739_range_job* job) {
  const kv739::client::DeferCancellation deferred;
  delete job;
}

}  // extern "C"
