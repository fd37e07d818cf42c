#include "server/os/usable_memory.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "tests/support/process/process.h"

namespace kv739::server {
namespace {

TEST(UsableMemoryTest, IsTheLowestLimitAboveTheProcess) {
  const test::TempDir root;
  const auto write = [&](const char* file, const char* text) {
    const std::filesystem::path path = root.path() + file;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  };
  const uint64_t host = UsableMemory(root.path()).bytes;
  EXPECT_GT(host, 64U << 20);
  write("/proc/self/cgroup", "0::/slice/unit\n");
  write("/sys/fs/cgroup/slice/unit/memory.max", "max\n");
  EXPECT_EQ(UsableMemory(root.path()).bytes, host);
  EXPECT_FALSE(UsableMemory(root.path()).limited);
  write("/sys/fs/cgroup/slice/memory.max", "5000\n");
  EXPECT_EQ(UsableMemory(root.path()).bytes, 5000U);
  EXPECT_TRUE(UsableMemory(root.path()).limited);
  // A container sees its own group at the top.
  write("/proc/self/cgroup", "5:cpu:/docker/1\n4:memory:/docker/1\n");
  write("/sys/fs/cgroup/memory/memory.limit_in_bytes", "7000\n");
  EXPECT_EQ(UsableMemory(root.path()).bytes, 7000U);
}

}  // namespace
}  // namespace kv739::server
