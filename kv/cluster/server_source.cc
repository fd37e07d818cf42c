#include "kv/cluster/server_source.h"

#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>

#include "kv/base/thread.h"

namespace kv739::kv {

ServerSource::ServerSource(const std::string& name)
    : dns_(DnsName::OfUrl(name)) {
  std::error_code ignored;
  if (!dns_ && std::filesystem::is_regular_file(name, ignored)) {
    path_ = std::filesystem::absolute(name, ignored);
  }
}

std::optional<ClusterFile> ServerSource::ReadBlocking() const {
  if (dns_) {
    const DnsAnswer answer = StartLookup(*dns_).get();
    return answer.ok() ? std::optional(FileOfServers(*answer)) : std::nullopt;
  }
  // A name such as /dev/fd/3 may be one of the program's pipes by now.
  std::error_code ignored;
  if (!std::filesystem::is_regular_file(path_, ignored)) return std::nullopt;
  absl::StatusOr<ClusterFile> file = ReadClusterFile(path_, kMinClientServers);
  return file.ok() ? std::optional(*std::move(file)) : std::nullopt;
}

std::future<std::optional<ClusterFile>> ServerSource::StartReading() const {
  std::packaged_task<std::optional<ClusterFile>()> reading(
      [source = *this] { return source.ReadBlocking(); });
  auto list = reading.get_future();
  StartThread(std::move(reading)).detach();
  return list;
}

std::optional<ClusterFile> ServerSource::Read() const {
  if (!may_change()) return std::nullopt;
  auto list = StartReading();
  return list.wait_for(std::chrono::seconds(2)) == std::future_status::ready
             ? list.get()
             : std::nullopt;
}

}  // namespace kv739::kv
