// Files of TLS: what is refused of them, and what happens when they change.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <string>

#include "absl/status/status.h"
#include "kv/net/tls.h"
#include "tests/support/security/certificates.h"

namespace kv739 {
namespace {

using test::TestCa;
using ::testing::HasSubstr;

class TlsContextTest : public ::testing::Test {
 protected:
  static void Refused(const TlsFiles& files, absl::StatusCode code,
                      const std::string& why) {
    const absl::Status status = TlsContext::Make(files).status();
    EXPECT_EQ(status.code(), code) << status;
    EXPECT_THAT(status.message(), HasSubstr(why));
  }

  const TestCa ca_;
};

TEST_F(TlsContextTest, SaysWhichFileIsWrong) {
  const TlsFiles good = ca_.Make("a");
  EXPECT_TRUE(TlsContext::Make(good).ok());
  const auto with = [&](std::string TlsFiles::*part, const std::string& path) {
    TlsFiles files = good;
    files.*part = path;
    return files;
  };
  const std::string none = ca_.Path("none");
  const std::string text = ca_.Path("text");
  test::WriteKey(text, "text");
  for (std::string TlsFiles::*part : {&TlsFiles::ca, &TlsFiles::certificate,
                                      &TlsFiles::key, &TlsFiles::revoked}) {
    Refused(with(part, none), absl::StatusCode::kNotFound, none);
    Refused(with(part, text), absl::StatusCode::kInvalidArgument, text);
  }
  Refused(with(&TlsFiles::key, ca_.Make("b").key),
          absl::StatusCode::kInvalidArgument, "b.key: not the key of ");
  Refused(with(&TlsFiles::key, ""), absl::StatusCode::kInvalidArgument,
          "given together");
  Refused(with(&TlsFiles::ca, ""), absl::StatusCode::kInvalidArgument,
          "needs a CA certificate file");
  ASSERT_EQ(chmod(good.key.c_str(), 0644), 0);
  Refused(good, absl::StatusCode::kPermissionDenied,
          "a.key: the key is readable by every user");
  ASSERT_EQ(chmod(good.key.c_str(), 0640), 0);
  EXPECT_TRUE(TlsContext::Make(good).ok());
}

TEST_F(TlsContextTest, TakesChangedFilesAndKeepsWhatWasGood) {
  const TlsFiles files = ca_.Make("a");
  const auto context = TlsContext::Make(files).value();
  const auto first = context->ssl();
  EXPECT_TRUE(context->Refresh().ok());
  EXPECT_EQ(context->ssl(), first) << "nothing has changed";

  const std::string certificate = test::ReadFile(files.certificate);
  test::WriteFile(files.certificate, "half a certi");
  EXPECT_FALSE(context->Refresh().ok());
  EXPECT_FALSE(context->Refresh().ok()) << "still";
  EXPECT_EQ(context->ssl(), first);

  ca_.Make("a", {{Role::kNode, ""}}, 2);
  EXPECT_TRUE(context->Refresh().ok());
  EXPECT_NE(context->ssl(), first);
  EXPECT_NE(context->texts().certificate, certificate);
  EXPECT_GT(context->status().expires_unix, time(nullptr) + 86'400 - 3600);
}

TEST_F(TlsContextTest, WhoHasExpiredOrWasRevokedSince) {
  TlsFiles files = ca_.Make("server");
  const TlsFiles user = ca_.Make("user", {{Role::kAdmin, ""}});
  const TlsFiles before = ca_.Make("before");
  ca_.Revoke(before);
  files.revoked = ca_.Path("revoked.crl");
  const auto context = TlsContext::Make(files).value();
  const auto principal = [](const TlsFiles& of) {
    return ReadPrincipal(test::ReadFile(of.certificate)).value();
  };
  EXPECT_TRUE(context->StillGood(principal(user)).ok());
  ca_.Revoke(user);
  EXPECT_TRUE(context->Refresh().ok());
  EXPECT_EQ(context->StillGood(principal(user)).message(),
            "the certificate of \"user\" was revoked");
  EXPECT_FALSE(context->StillGood(principal(before)).ok());
  const auto late = principal(ca_.Make("late", {{Role::kReader, ""}}, -1));
  EXPECT_THAT(context->StillGood(late).message(), HasSubstr("has expired"));

  EXPECT_TRUE(context->CheckServer(test::ReadFile(files.certificate)).ok());
  EXPECT_THAT(context->CheckServer(test::ReadFile(user.certificate)).message(),
              HasSubstr("\"user\" is not a server"));
  EXPECT_FALSE(context->CheckServer("text").ok());
}

}  // namespace
}  // namespace kv739
