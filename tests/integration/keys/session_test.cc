// No client gets the answer to another client's write: not by naming its
// session, and not by outliving its own cluster.
#include <filesystem>
#include <string>

#include "absl/strings/str_cat.h"
#include "tests/integration/security/tls_cluster.h"

namespace kv739::test {
namespace {

class SessionTest : public ClusterTest {
 protected:
  struct Written {
    v1::ErrorCode code = v1::OK;
    std::string old_value;
  };

  static uint64_t OpenSession(v1::KeyValue::Stub& stub) {
    v1::OpenSessionRequest request;
    request.set_forward(true);
    v1::OpenSessionResponse response;
    EXPECT_TRUE(Eventually([&] {
      grpc::ClientContext context;
      SetDeadline(context);
      return stub.OpenSession(&context, request, &response).ok();
    }));
    return response.session();
  }
  // Session 0: in one of the server that forwards it.
  static Written Put(v1::KeyValue::Stub& stub, const std::string& key,
                     uint64_t session, uint64_t sequence) {
    v1::PutRequest request;
    request.set_key(key);
    request.set_value(absl::StrCat("value ", sequence));
    request.set_forward(true);
    request.mutable_id()->set_session(session);
    request.mutable_id()->set_sequence(sequence);
    Written written;
    Eventually([&] {
      grpc::ClientContext context;
      SetDeadline(context);
      v1::WriteResponse response;
      const grpc::Status status = stub.Put(&context, request, &response);
      written = {ErrorOf(context).code(), response.old_value()};
      return status.error_code() != grpc::StatusCode::UNAVAILABLE;
    });
    return written;
  }
};

TEST_F(SessionTest, ServesOnlyItsCallerWhetherForwardedOrNot) {
  const Certificates certificates;
  certificates.Make({"server", "localhost", "127.0.0.1"});
  certificates.Make({"user", "admin", "--role", "admin"});
  certificates.Make({"user", "ann", "--role", "writer", "--prefix", "orders/"});
  ASSERT_NO_FATAL_FAILURE(
      StartClusterWith({.servers = 3,
                        .settings = certificates.Settings("require"),
                        .credentials = CredentialsOf(certificates.Of("admin")),
                        .failed = ProgramFailed}));
  ASSERT_TRUE(Eventually([&] {
    const auto map = cluster().NewestMap();
    return map.ok() && map->generation() != 0;
  }));
  for (int i = 0; i < cluster().size(); ++i) {
    SCOPED_TRACE(cluster().address(i));
    const auto admin = cluster().KeyValueStub(i);
    const auto ann = v1::KeyValue::NewStub(grpc::CreateChannel(
        cluster().address(i), CredentialsOf(certificates.Of("ann"))));
    const uint64_t first = OpenSession(*admin);
    ASSERT_EQ(Put(*admin, "pay/card", first, 1).code, v1::OK);
    // A follower opens a session of its own for this one.
    ASSERT_EQ(Put(*ann, "orders/1", 0, 0).code, v1::OK);
    const uint64_t own = OpenSession(*ann);
    for (uint64_t other = first; other < own && other < first + 4; ++other) {
      for (const uint64_t sequence : {1, 2}) {
        EXPECT_EQ(Put(*ann, "orders/1", other, sequence).code,
                  v1::SESSION_UNKNOWN);
      }
    }
    EXPECT_EQ(Put(*ann, "orders/1", own, 1).code, v1::OK);
    EXPECT_EQ(Put(*ann, "orders/2", own, 1).code, v1::SEQUENCE_REFUSED);
    // The session is the caller's at every server.
    const auto elsewhere = cluster().KeyValueStub((i + 1) % cluster().size());
    EXPECT_EQ(Put(*elsewhere, "pay/card", first, 2).old_value, "value 1");
  }
}

TEST_F(SessionTest, AClientThatOutlivesItsClusterLosesNoWrite) {
  ASSERT_NO_FATAL_FAILURE(StartCluster(3));
  const auto survivor = OpenClient();
  ASSERT_TRUE(survivor->Put("a", "1").ok());
  // As a client that knows nothing of generations.
  const uint64_t session = OpenSession(*cluster().KeyValueStub(0));
  const uint64_t generation = cluster().NewestMap()->generation();

  cluster().KillHardAll();
  for (int i = 0; i < cluster().size(); ++i) {
    std::filesystem::remove_all(cluster().data_dir(i));
  }
  for (int i = 0; i < cluster().size(); ++i)
    ASSERT_TRUE(cluster().Restart(i).ok());
  ASSERT_TRUE(cluster().WaitForLeaders().ok());
  const auto newcomer = OpenClient();
  ASSERT_TRUE(newcomer->Put("order", "new").ok());
  ASSERT_TRUE(newcomer->Put("order", "open").ok());
  OpenSession(*cluster().KeyValueStub(0));
  EXPECT_NE(cluster().NewestMap()->generation(), generation);

  EXPECT_EQ(Put(*cluster().KeyValueStub(0), "order", session, 1).code,
            v1::SESSION_UNKNOWN);
  const Answer paid = survivor->Put("order", "paid");
  ASSERT_TRUE(paid.ok()) << paid;
  EXPECT_EQ(newcomer->Get("order").seen, Stored("paid"));
}

}  // namespace
}  // namespace kv739::test
