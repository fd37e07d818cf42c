# The admin library with the full protobuf runtime, for the command and the server.
# lib739kv compiles cluster_client.cc itself, with the lite runtime.
kv739_library(kv739_admin cluster_client.cc)
kv739_seldom(kv739_admin ONCE)
target_link_libraries(kv739_admin PUBLIC kv739_proto kv739_common kv739_grpc_clock absl::time)

# The status model and its JSON.
file(GLOB report_sources CONFIGURE_DEPENDS report/*.cc)
kv739_library(kv739_admin_report ${report_sources})
kv739_unity(kv739_admin_report)
kv739_seldom(kv739_admin_report)
target_link_libraries(kv739_admin_report PUBLIC kv739_admin kv739_json)
