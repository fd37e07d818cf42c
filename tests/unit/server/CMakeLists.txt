# Tests of this folder.

# Clusters of replica hosts in one thread.
add_library(kv739_host_cluster STATIC
  ${PROJECT_SOURCE_DIR}/tests/support/host_cluster.cc
  ${PROJECT_SOURCE_DIR}/tests/support/storage/storage_steps.cc)
kv739_warnings(kv739_host_cluster)
kv739_seldom(kv739_host_cluster)
kv739_unity(kv739_host_cluster)
kv739_no_exceptions(kv739_host_cluster)
target_link_libraries(kv739_host_cluster PUBLIC kv739_server kv739_fake_disk kv739_memory_engine
  GTest::gtest)

set(replica_tests replica/old_values_test.cc
  replica/write_gathering_test.cc replica/watch_shares_test.cc replica/retreat_test.cc replica/audit_test.cc
  replica/replica_store_test.cc replica/slot_mover_test.cc replica/slot_message_test.cc
  replica/lock_queue_test.cc replica/slow_members_test.cc replica/expiry_rules_test.cc
  base/space_ledger_test.cc os/reclaim_policy_test.cc)
kv739_tests(server_host_tests
  TESTS host/host_test.cc host/scan_host_test.cc host/quiet_host_test.cc host/host_threads_test.cc
    host/host_fault_test.cc host/host_audit_test.cc host/turn_host_test.cc
    host/budget_host_test.cc host/space_host_test.cc host/lock_queue_host_test.cc
    host/cold_keys_host_test.cc host/overload_host_test.cc
    host/observed_host_test.cc host/large_and_cold_host_test.cc ${replica_tests}
  SUPPORT host/gathering_host_test.cc host/snapshot_host_test.cc host/slots_host_test.cc
    host/data_model_host_test.cc host/backup_host_test.cc host/namespace_host_test.cc
    host/view_host_test.cc
  SECOND ${replica_tests}
  COVERS server/host/ server/replica/ server/base/ server/os/
  LIBS kv739_host_cluster kv739_backup LABELS unit host)
kv739_add_test(gathering_host_test server_host_tests ARGS gathering_host_test.cc
  LABELS unit host)
kv739_add_test(host_snapshot_test server_host_tests ARGS snapshot_host_test.cc
  LABELS unit host TIMEOUT 300)
kv739_add_test(slots_host_test server_host_tests ARGS slots_host_test.cc
  LABELS unit host TIMEOUT 300)
kv739_add_test(backup_host_test server_host_tests ARGS backup_host_test.cc
  LABELS unit host TIMEOUT 300)
kv739_add_test(view_host_test server_host_tests ARGS view_host_test.cc
  LABELS unit host TIMEOUT 300)
kv739_add_test(namespace_host_test server_host_tests ARGS namespace_host_test.cc
  LABELS unit host TIMEOUT 300)
kv739_add_test(data_model_host_test server_host_tests ARGS data_model_host_test.cc
  LABELS unit host TIMEOUT 300)

# gRPC services and the connections between nodes.
kv739_tests(server_peer_tests
  TESTS peer/peer_frame_test.cc peer/tcp_transport_test.cc peer/peer_connection_test.cc
    peer/poller_timer_test.cc host/client_sockets_test.cc net/shared_pool_test.cc
  SUPPORT http/http_server_test.cc
  COVERS server/net/ server/peer/ server/http/ server/frontend/native/
  LIBS kv739_server kv739_http kv739_test_certificates ZLIB::ZLIB LABELS unit rpc threads)
kv739_add_test(http_server_test server_peer_tests ARGS http_server_test.cc
  LABELS unit TIMEOUT 60)
kv739_tests(server_rpc_tests
  TESTS rpc/rpc_service_test.cc rpc/rpc_stream_test.cc rpc/client_port_test.cc rpc/rpc_peers_test.cc rpc/rpc_join_test.cc
    rpc/snapshot_stream_test.cc rpc/admin_test.cc rpc/group_changes_test.cc peer/rpc_message_codec_test.cc
    peer/rpc_transport_test.cc peer/acceptor_test.cc net/tcp_options_test.cc request/forwarder_test.cc
    rpc/watch_stream_test.cc request/namespace_accounts_test.cc
  COVERS server/rpc/ server/net/ server/peer/ server/request/ server/frontend/ server/frontend/native/
  LIBS kv739_server kv739_fake_server LABELS unit rpc)
kv739_tests(gateway_tests
  TESTS frontend/http/request_test.cc frontend/http/guard_test.cc frontend/http/routes_test.cc auth/access_test.cc
    os/usable_memory_test.cc auth/audit_log_test.cc frontend/http/transaction_json_test.cc
    frontend/http/watch_test.cc rpc/history_test.cc frontend/http/range_routes_test.cc
    metrics/readiness_test.cc peer/address_hints_test.cc
    membership/map_events_test.cc
  COVERS server/frontend/http/ server/metrics/ server/auth/ server/os/ server/request/
  LIBS kv739_http_frontend kv739_test_certificates kv739_test_process LABELS unit)

file(GLOB redis_tests CONFIGURE_DEPENDS redis/*_test.cc)
kv739_tests(redis_tests TESTS ${redis_tests} PREFIX redis_
  COVERS server/redis/ server/frontend/redis/
  LIBS kv739_redis kv739_memory_engine kv739_test_certificates LABELS unit threads)
kv739_tests(port_tests TESTS net/ports_test.cc
  COVERS server/net/ server/peer/ server/http/ server/frontend/redis/
  LIBS kv739_redis kv739_test_certificates LABELS unit threads)

# The write-ahead log.
add_library(kv739_wal_test_support STATIC ${PROJECT_SOURCE_DIR}/tests/support/storage/wal_model.cc)
kv739_warnings(kv739_wal_test_support)
target_link_libraries(kv739_wal_test_support PUBLIC kv739_fake_disk)
kv739_tests(wal_tests
  TESTS wal/wal_record_test.cc wal/wal_test.cc wal/wal_damage_test.cc wal/wal_crash_test.cc
    wal/wal_thread_test.cc wal/wal_posix_test.cc wal/wal_encryption_test.cc
  COVERS server/wal/
  LIBS kv739_wal_test_support kv739_nonce_watch LABELS unit)
kv739_encrypted_test(wal_encrypted_faults wal_tests long wal_crash_test.cc wal_damage_test.cc)

# Members, and what is said of them.
kv739_tests(server_tests
  TESTS join/server_names_test.cc membership/map_file_test.cc membership/map_seeker_test.cc
    membership/group_keeper_test.cc membership/group_keeper_replacement_test.cc
    membership/group_keeper_model_test.cc membership/leader_balance_test.cc
    membership/cluster_planner_test.cc membership/lost_group_test.cc membership/room_reports_test.cc
    membership/removal_plan_test.cc membership/zones_test.cc membership/hosts_test.cc
    membership/load_reports_test.cc membership/own_reports_test.cc
    membership/peer_levels_test.cc membership/peer_watch_test.cc
    membership/neighbors_test.cc base/released_bytes_test.cc
    membership/server_health_test.cc membership/link_watch_test.cc membership/group_size_test.cc
    membership/directory_client_test.cc metrics/metrics_page_test.cc metrics/condition_test.cc
  SUPPORT replica/load_sample_test.cc log/outer_logging_test.cc
  OPTIMIZED membership/group_keeper_model_test.cc membership/leader_balance_test.cc
  COVERS server/membership/ server/metrics/ server/log/ server/base/ server/join/
  LIBS kv739_server nlohmann_json::nlohmann_json LABELS unit)
kv739_add_test(load_sample_test server_tests ARGS load_sample_test.cc LABELS unit host)
kv739_add_test(outer_logging_test server_tests ARGS outer_logging_test.cc LABELS unit TIMEOUT 60)

# Settings, start and stop.
kv739_tests(outer_tests
  TESTS config/configuration_test.cc config/choose_security_test.cc
    config/outer_command_line_test.cc
    config/outer_settings_test.cc config/peers_test.cc join/first_start_test.cc
    join/discovery_test.cc join/joining_test.cc join/outer_data_directory_test.cc join/startup_test.cc
    supervisor/outer_supervisor_socket_test.cc supervisor/outer_supervisor_test.cc
  SUPPORT os/bind_address_test.cc metrics/outer_metrics_test.cc format_test.cc
  SECOND join/discovery_test.cc config/outer_command_line_test.cc join/first_start_test.cc format_test.cc
    metrics/outer_metrics_test.cc supervisor/outer_supervisor_socket_test.cc
  COVERS server/ server/config/ server/join/ server/metrics/
  LIBS kv739_server kv739_test_process nlohmann_json::nlohmann_json LABELS unit)
kv739_add_test(bind_address_test outer_tests ARGS bind_address_test.cc LABELS unit rpc)
kv739_add_test(outer_metrics_test outer_tests ARGS outer_metrics_test.cc LABELS unit TIMEOUT 60)
kv739_add_test(format_test outer_tests ARGS format_test.cc LABELS unit TIMEOUT 60)
if(PROMTOOL)
  add_test(NAME alerts_test COMMAND ${PROMTOOL} test rules ${CMAKE_CURRENT_SOURCE_DIR}/metrics/alerts_test.yml)
  set_tests_properties(alerts_test PROPERTIES LABELS "unit;server" TIMEOUT 60)
endif()

kv739_label(threads host_threads_test http_server_test large_and_cold_host_test wal_posix_test
  wal_thread_test)

# Long ones, with which ctest begins.
set_tests_properties(host_snapshot_test PROPERTIES COST 40)
