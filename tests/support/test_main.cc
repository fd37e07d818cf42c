// main() of programs that have the tests of several sources:
//   PROGRAM SOURCE.cc... [--gtest_...]   runs those of these
//   PROGRAM [--gtest_...]                runs all
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <string>
#include <string_view>

namespace {

// The filter for the tests that stand in `source`; "" when there are none.
std::string TestsOf(std::string_view source) {
  std::string filter;
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  for (int i = 0; i < all.total_test_suite_count(); ++i) {
    const testing::TestSuite& suite = *all.GetTestSuite(i);
    for (int j = 0; j < suite.total_test_count(); ++j) {
      const testing::TestInfo& test = *suite.GetTestInfo(j);
      const std::string_view file = test.file();
      const size_t name = file.rfind('/');
      if (file.substr(name == std::string_view::npos ? 0 : name + 1) !=
          source) {
        continue;
      }
      filter += filter.empty() ? "" : ":";
      filter += std::string(suite.name()) + "." + test.name();
    }
  }
  return filter;
}

}  // namespace

int main(int argc, char** argv) {
  // No test may reach the developer's own server on localhost:50051.
  setenv("KV739_NO_DEFAULT_SERVER", "1", 1);
  testing::InitGoogleMock(&argc, argv);
  std::string filter;
  for (int i = 1; i < argc; ++i) {
    const std::string more = TestsOf(argv[i]);
    if (more.empty()) {
      std::cerr << argv[0] << " has no tests of " << argv[i] << "\n";
      return 2;
    }
    filter += filter.empty() ? more : ":" + more;
  }
  if (!filter.empty()) GTEST_FLAG_SET(filter, filter);
  return RUN_ALL_TESTS();
}
