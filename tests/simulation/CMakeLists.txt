# Whole clusters in one thread, from seeds.
add_library(kv739_sim STATIC
  ${PROJECT_SOURCE_DIR}/tests/support/sim_checker.cc
  ${PROJECT_SOURCE_DIR}/tests/support/sim_cluster.cc
  ${PROJECT_SOURCE_DIR}/tests/support/sim_disk.cc
  ${PROJECT_SOURCE_DIR}/tests/support/sim_network.cc
  ${PROJECT_SOURCE_DIR}/tests/support/sim_node.cc)
kv739_warnings(kv739_sim)
kv739_unity(kv739_sim)
kv739_no_exceptions(kv739_sim)
target_link_libraries(kv739_sim PUBLIC kv739_raft_describe)

# The whole server and client in one thread, from seeds: see world.h.
set(backup_sources sim_backup_checks.cc sim_backup_storage.cc sim_hiding_view.cc sim_program.cc
  world_backups.cc world_cuts.cc world_demotions.cc world_new_cluster.cc world_restores.cc
  world_standby.cc)
set(range_sources sim_index_checks.cc world_quota.cc world_ranges.cc world_session_reads.cc)
set(workload_sources sim_buffered_store.cc sim_frames.cc sim_redis_keys.cc world_large_values.cc
  world_catch_up.cc world_cold_keys.cc world_overload.cc
  world_budgets.cc world_locks.cc world_range_deletes.cc world_redis.cc world_workload.cc
  sim_redis_listener.cc world_queues.cc sim_net_faults.cc world_health.cc sim_space.cc
  world_tight_disks.cc sim_script_pool.cc world_sickness.cc world_group_sizes.cc
  world_views.cc)
add_library(kv739_world STATIC ${backup_sources} ${range_sources} ${workload_sources}
  sim_checks.cc sim_clients.cc sim_damage.cc sim_damaged_store.cc sim_disk_copy.cc
  sim_keys.cc sim_log.cc sim_log_follower.cc sim_model.cc sim_net.cc sim_process.cc
  sim_server.cc sim_shadow.cc sim_slots.cc sim_start.cc sim_store.cc sim_streams.cc sim_watch_trace.cc
  sim_server_start.cc world.cc world_applications.cc
  world_elections.cc world_endings.cc world_faults.cc world_growth.cc world_heavy_writer.cc
  world_losses.cc world_lost_servers.cc world_moves.cc world_profile.cc world_queue.cc
  world_put_back.cc world_removals.cc world_requests.cc world_small_disks.cc world_strikes.cc world_watcher.cc
  world_zones.cc)
kv739_warnings(kv739_world)
kv739_unity(kv739_world SECOND ${backup_sources} ${range_sources} ${workload_sources})
kv739_no_exceptions(kv739_world)
target_link_libraries(kv739_world PUBLIC kv739_server kv739_client_full kv739_backup kv739_redis
  kv739_memory_engine kv739_raft_describe kv739_wal_test_support kv739_test_history
  kv739_nonce_watch)
add_executable(kv739-sim kv739_sim.cc)
kv739_warnings(kv739-sim)
add_dependencies(kv739_all_tests kv739-sim)
target_link_libraries(kv739-sim PRIVATE kv739_planted_bug kv739_world
  $<TARGET_NAME_IF_EXISTS:PkgConfig::JEMALLOC>)
kv739_order_objects(kv739-sim)
add_test(NAME world_sim_trace
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/same_trace_test.sh $<TARGET_FILE:kv739-sim>)
set_tests_properties(world_sim_trace PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME world_sim_encrypted COMMAND kv739-sim --encrypt --seeds 1-4)
set_tests_properties(world_sim_encrypted PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME world_sim_encrypted_long COMMAND kv739-sim --encrypt --seeds 5-250)
set_tests_properties(world_sim_encrypted_long PROPERTIES LABELS long TIMEOUT 3600)
if(NOT KV739_PRODUCTION)
  add_test(NAME world_sim_probes WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/probes_test.sh $<TARGET_FILE:kv739-sim>)
  set_tests_properties(world_sim_probes PROPERTIES LABELS simulation TIMEOUT 300)
endif()

add_library(kv739_large_cluster STATIC large/large_cluster.cc large/large_server.cc)
kv739_warnings(kv739_large_cluster)
kv739_unity(kv739_large_cluster)
target_link_libraries(kv739_large_cluster PUBLIC kv739_world)
add_executable(kv739-large-cluster large/main.cc)
kv739_warnings(kv739-large-cluster)
add_dependencies(kv739_all_tests kv739-large-cluster)
target_link_libraries(kv739-large-cluster PRIVATE kv739_planted_bug kv739_large_cluster
  $<TARGET_NAME_IF_EXISTS:PkgConfig::JEMALLOC>)
add_test(NAME large_cluster_60 COMMAND kv739-large-cluster 60)
set_tests_properties(large_cluster_60 PROPERTIES LABELS simulation TIMEOUT 300)
add_test(NAME large_cluster_1024 COMMAND kv739-large-cluster 1024)
set_tests_properties(large_cluster_1024 PROPERTIES LABELS long TIMEOUT 3600)

# With crash_points_test: replica hosts that are stopped at each of their storage steps.
kv739_tests(simulation_tests TESTS cluster_sim_test.cc shapes_sim_test.cc start_sim_test.cc world_sim_test.cc
  SUPPORT crash_points_test.cc ${PROJECT_SOURCE_DIR}/tests/support/crash_world.cc
  LIBS kv739_sim kv739_world kv739_large_cluster kv739_host_cluster LABELS simulation TIMEOUT 300)
kv739_tests(recovery_tests TESTS recovery_rules_test.cc recovery_sim_test.cc
  SUPPORT disaster.cc disaster_operator.cc disaster_workload.cc
  LIBS kv739_world kv739_recovery LABELS simulation TIMEOUT 300)
kv739_add_test(crash_points_test simulation_tests ARGS crash_points_test.cc
  LABELS simulation TIMEOUT 300)

# Long ones, with which ctest begins.
set_tests_properties(crash_points_test world_sim_test PROPERTIES COST 40)
# It shares its core with other tests, and needs up to two minutes of CPU.
set_tests_properties(world_sim_test PROPERTIES TIMEOUT 900)
