#include "client/backup/storages/s3_storage.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <ranges>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "client/backup/storages/s3_address.h"
#include "client/backup/storages/s3_connection.h"
#include "client/backup/storages/s3_credentials.h"
#include "client/backup/storages/s3_errors.h"
#include "client/backup/storages/s3_xml.h"
#include "client/backup/storages/storage_names.h"

namespace kv739::backup {
namespace {

constexpr size_t kMaxS3PageBytes = 8 << 20;
constexpr size_t kMaxForeignObjects = 10'000;
// Servers may return empty pages while they skip deleted objects.
constexpr size_t kMaxS3Pages = 100'000;

// How an object appears in a listing; empty for the marker of a directory that
// may be a backup's. `name` is its key without the prefix.
std::string ListedName(absl::string_view name) {
  const size_t first = name.find('/');
  if (first == absl::string_view::npos) return PrintableText(name);
  if (!IsNamePart(name.substr(0, first))) {
    return PrintableText(name.substr(0, first)) + "/";
  }
  if (first + 1 == name.size()) return "";
  const size_t second = name.find('/', first + 1);
  if (second == absl::string_view::npos) return PrintableText(name);
  return PrintableText(name.substr(0, second)) + "/";
}

class S3Storage : public Storage {
  using Query = std::map<std::string, std::string>;

 public:
  S3Storage(S3Address address, S3CredentialSource credentials,
            const StorageOptions& options, const S3Limits& limits)
      : address_(std::move(address)),
        options_(options),
        limits_(limits),
        stop_([stop = options.stop_retrying] { return stop && stop(); }),
        credentials_(std::move(credentials)),
        connection_({address_.region, options.s3_ca_file, limits.stall_seconds,
                     stop_}) {}

  absl::Status Put(const std::string& name, absl::string_view bytes) override {
    if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
    return Call("write", name,
                {S3Request::Method::kPut, address_.ObjectUrl(name), bytes})
        .status();
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
    return Call(
        "read", name,
        {.url = address_.ObjectUrl(name), .max_response_bytes = kMaxFileBytes});
  }

  absl::Status Delete(const std::string& name) override {
    if (absl::Status bad = CheckStorageName(name); !bad.ok()) return bad;
    const absl::Status status =
        Call("delete", name,
             {S3Request::Method::kDelete, address_.ObjectUrl(name)})
            .status();
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }

  absl::StatusOr<std::vector<StoredFile>> List() override {
    return ListPages({{"prefix", address_.prefix}});
  }

  absl::StatusOr<std::vector<StoredFile>> ListTop() override {
    return ListPages({{"prefix", address_.prefix}, {"delimiter", "/"}});
  }

  absl::StatusOr<std::vector<StoredFile>> ListFirst(
      const std::vector<std::string>& folders) override {
    std::vector<StoredFile> first;
    for (const auto batch : std::views::chunk(folders, kMaxBatchFiles)) {
      for (const auto& files :
           Overlap(&S3Storage::ListFirstOf, {batch.begin(), batch.end()})) {
        if (!files.ok()) return files.status();
        first.insert(first.end(), files->begin(), files->end());
      }
    }
    SortListing(&first);
    return first;
  }

  absl::StatusOr<std::vector<StoredFile>> ListAfter(
      const std::string& name) override {
    const std::string folder = name.substr(0, name.find('/') + 1);
    return ListPages(
        {{"prefix", address_.prefix + folder},
         {"start-after", name == folder ? "" : address_.prefix + name}});
  }

  absl::StatusOr<std::vector<StoredFile>> ListFirstOf(
      const std::string& folder) {
    return ListPages({{"prefix", absl::StrCat(address_.prefix, folder, "/")},
                      {"max-keys", absl::StrCat(kFirstFiles)}},
                     kFirstFiles);
  }

  absl::StatusOr<std::vector<StoredFile>> ListPages(Query query,
                                                    size_t enough = SIZE_MAX) {
    Listing listing;
    std::string& token = query["continuation-token"];
    for (size_t pages = 0; pages < kMaxS3Pages; ++pages) {
      absl::StatusOr<S3Page> page = ReadPage(query);
      if (!page.ok()) return page.status();
      if (absl::Status bad = AddPage(*page, &listing); !bad.ok()) return bad;
      if (page->next_token.empty() || listing.files.size() >= enough) {
        SortListing(&listing.files);
        return std::move(listing.files);
      }
      if (page->next_token == token) break;
      token = std::move(page->next_token);
    }
    return BadListing("a listing that never ends");
  }

  std::map<std::string, std::string> GetMany(
      const std::vector<std::string>& names) override {
    auto results = Overlap(&S3Storage::Get, names);
    std::map<std::string, std::string> files;
    for (size_t n = 0; n < names.size(); ++n) {
      if (results[n].ok()) files[names[n]] = *std::move(results[n]);
    }
    return files;
  }

  absl::Status DeleteMany(const std::vector<std::string>& names) override {
    absl::Status status;
    for (const absl::Status& one : Overlap(&S3Storage::Delete, names))
      status.Update(one);
    return status;
  }

  std::string url() const override { return address_.Describe(""); }

 private:
  using Clock = std::chrono::steady_clock;

  struct Listing {
    std::vector<StoredFile> files;
    size_t foreign = 0;
  };

  // Each request has a thread and a connection of its own.
  template <typename Result>
  std::vector<Result> Overlap(Result (S3Storage::*call)(const std::string&),
                              const std::vector<std::string>& names) {
    while (helpers_.size() < names.size()) {
      helpers_.push_back(std::make_unique<S3Storage>(address_, credentials_,
                                                     options_, limits_));
    }
    std::vector<Result> results(names.size());
    std::vector<std::thread> threads;
    threads.reserve(names.size());
    for (size_t n = 0; n < names.size(); ++n) {
      threads.emplace_back(
          [&, n] { results[n] = (*helpers_[n].*call)(names[n]); });
    }
    for (std::thread& thread : threads) thread.join();
    return results;
  }

  absl::Status BadListing(absl::string_view what) const {
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot list ", url(), ": ", address_.endpoint, " returned ", what,
        "; check that --s3-endpoint is an S3 API with ListObjectsV2"));
  }

  absl::StatusOr<S3Page> ReadPage(Query query) {
    std::erase_if(query, [](const auto& one) { return one.second.empty(); });
    query["list-type"] = "2";
    const absl::StatusOr<std::string> body =
        Call("list", "",
             {.url = address_.QueryUrl(query),
              .max_response_bytes = kMaxS3PageBytes});
    // The server took the request for that of an object.
    if (absl::IsNotFound(body.status())) return BadListing("NoSuchKey");
    if (!body.ok()) return body.status();
    std::optional<S3Page> page = ParseS3Page(*body);
    if (!page) return BadListing("no valid listing");
    return *std::move(page);
  }

  absl::Status AddPage(const S3Page& page, Listing* listing) const {
    for (absl::string_view folder : page.folders) {
      if (!absl::ConsumePrefix(&folder, address_.prefix)) {
        return BadListing("objects of another path");
      }
      listing->files.push_back({PrintableText(folder), 0});
    }
    for (const StoredFile& object : page.objects) {
      absl::string_view key = object.name;
      if (!absl::ConsumePrefix(&key, address_.prefix)) {
        return BadListing("objects of another path");
      }
      std::string name = ListedName(key);
      if (name.empty()) continue;
      if (!IsStorageName(name) && ++listing->foreign > kMaxForeignObjects) {
        return absl::FailedPreconditionError(
            absl::StrCat(url(), " has more than ", kMaxForeignObjects,
                         " objects that belong to no backup, such as ", name,
                         ": use a path that holds only this backup"));
      }
      const uint64_t bytes = absl::EndsWith(name, "/") ? 0 : object.bytes;
      listing->files.push_back({std::move(name), bytes});
    }
    return listing->files.size() > kMaxListedFiles ? TooManyFiles(url())
                                                   : absl::OkStatus();
  }

  // The body of the response. `name` is empty for a listing.
  absl::StatusOr<std::string> Call(absl::string_view action,
                                   absl::string_view name,
                                   const S3Request& request) {
    const Clock::time_point deadline = Clock::now() + limits_.retry_window;
    for (int attempt = 1;; ++attempt) {
      credentials_.Refresh();
      S3Response response = connection_.Send(request, credentials_.current());
      if (response.ok()) return std::move(response.body);
      if (response.outcome == S3Response::Outcome::kTooLarge &&
          request.max_response_bytes == kMaxFileBytes) {
        return FileTooLarge(address_.Describe(name));
      }
      absl::Status failure = S3Failure(response, address_, credentials_);
      if (attempt < limits_.attempts && Clock::now() < deadline &&
          IsWorthRetrying(failure)) {
        if (Pause(attempt)) continue;
        failure = absl::CancelledError(
            absl::StrCat("stopped while waiting for ", address_.endpoint));
      }
      return absl::Status(
          failure.code(),
          absl::StrCat(
              "cannot ", action, " ", address_.Describe(name),
              attempt > 1 ? absl::StrCat(" (", attempt, " attempts)") : "",
              ": ", failure.message()));
    }
  }

  bool IsWorthRetrying(const absl::Status& failure) {
    // The credentials may have been rotated during the request.
    return absl::IsUnavailable(failure) ||
           (absl::IsPermissionDenied(failure) && credentials_.Refresh());
  }

  // False if the caller wants to stop.
  bool Pause(int attempt) {
    constexpr Clock::duration kPoll = std::chrono::milliseconds(50);
    const Clock::duration longest = limits_.first_pause * (1 << (attempt - 1));
    const Clock::time_point end =
        Clock::now() + longest * (50 + std::random_device()() % 51) / 100;
    while (!stop_()) {
      const Clock::duration left = end - Clock::now();
      if (left <= Clock::duration::zero()) return true;
      std::this_thread::sleep_for(std::min(left, kPoll));
    }
    return false;
  }

  const S3Address address_;
  const StorageOptions options_;
  const S3Limits limits_;
  const std::function<bool()> stop_;
  S3CredentialSource credentials_;
  S3Connection connection_;
  std::vector<std::unique_ptr<S3Storage>> helpers_;  // of Overlap()
};

}  // namespace

absl::StatusOr<std::unique_ptr<Storage>> OpenS3Storage(
    absl::string_view location, const StorageOptions& options,
    const S3Limits& limits) {
  absl::StatusOr<S3Address> address = S3Address::Parse(location, options);
  if (!address.ok()) return address.status();
  const std::string& ca_file = options.s3_ca_file;
  if (!ca_file.empty() && ::access(ca_file.c_str(), R_OK) != 0) {
    return absl::InvalidArgumentError(absl::StrCat(
        "cannot read the --s3-ca file ", ca_file, ": ", std::strerror(errno)));
  }
  if (!ca_file.empty() && !absl::StartsWith(address->endpoint, "https:")) {
    return absl::InvalidArgumentError(
        "--s3-ca needs an --s3-endpoint that begins with https://");
  }
  absl::StatusOr<S3CredentialSource> credentials =
      S3CredentialSource::Open(options.s3_credentials_file);
  if (!credentials.ok()) return credentials.status();
  return std::make_unique<S3Storage>(*std::move(address),
                                     *std::move(credentials), options, limits);
}

}  // namespace kv739::backup
