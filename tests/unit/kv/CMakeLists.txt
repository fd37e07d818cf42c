# Tests of this folder.
kv739_tests(kv_tests PREFIX kv_
  TESTS format/command_test.cc directory/directory_test.cc upgrade/old_rules_test.cc apply/state_machine_test.cc read/scan_test.cc apply/exactly_once_test.cc
    apply/session_table_test.cc apply/replay_test.cc snapshot/snapshot_test.cc snapshot/session_check_test.cc apply/session_owner_test.cc
    snapshot/snapshot_content_test.cc directory/directory_groups_test.cc slots/slots_test.cc slots/slot_move_test.cc
    apply/backup_state_test.cc apply/data_model_replay_test.cc transaction/transaction_rules_test.cc watch/watch_start_test.cc
    format/value_type_test.cc apply/apply_memory_test.cc survey/survey_test.cc watch/watch_pages_test.cc read/joined_hash_test.cc
  SECOND apply/session_table_test.cc snapshot/snapshot_content_test.cc directory/directory_groups_test.cc
  APART read/joined_hash_test.cc
  OPTIMIZED read/scan_test.cc directory/directory_test.cc
  COVERS kv/
  LIBS kv739_memory_engine LABELS unit TIMEOUT 300)
kv739_tests(kv_cluster_tests PREFIX kv_
  TESTS cluster/cluster_file_test.cc cluster/find_cluster_test.cc cluster/cluster_map_test.cc
    cluster/ring_test.cc cluster/find_security_test.cc net/principal_test.cc net/stream_test.cc
    request/request_frames_test.cc request/transaction_request_test.cc net/tls_reload_test.cc
    request/batch_run_test.cc request/key_walk_test.cc request/update_test.cc request/pacer_test.cc
    collection/collection_elements_test.cc
    net/tls_context_test.cc cluster/supervisor_protocol_test.cc cluster/slot_plan_test.cc cluster/work_plan_test.cc
    directory/namespace_change_test.cc net/outgoing_frame_test.cc base/text_encoding_test.cc
  COVERS kv/ kv/cluster/ kv/net/
  LIBS kv739_memory_engine kv739_test_certificates LABELS unit)
kv739_tests(kv_store_tests PREFIX kv_
  TESTS store/engine_test.cc store/store_damage_test.cc store/store_faults_test.cc
    store/buffered_engine_test.cc store/direct_write_test.cc store/rocks_log_test.cc
    store/engine_full_disk_test.cc store/value_cache_test.cc store/rocks_disk_test.cc
    store/cached_read_test.cc store/rocks_versions_test.cc store/encryption_test.cc
  SECOND store/direct_write_test.cc store/engine_full_disk_test.cc
  APART store/buffered_engine_test.cc
  COVERS kv/store/
  LIBS kv739_memory_engine kv739_test_process kv739_nonce_watch LABELS unit threads)
kv739_encrypted_test(kv_encrypted_store_faults kv_store_tests long store_faults_test.cc
  store_damage_test.cc direct_write_test.cc buffered_engine_test.cc cached_read_test.cc)
kv739_encrypted_test(kv_encrypted_state kv_tests long state_machine_test.cc snapshot_test.cc
  slot_move_test.cc scan_test.cc)

kv739_label(threads kv_state_machine_test kv_scan_test kv_snapshot_test kv_slots_test
  kv_value_type_test kv_find_cluster_test kv_find_security_test kv_principal_test kv_stream_test
  kv_tls_reload_test kv_tls_context_test kv_supervisor_protocol_test kv_outgoing_frame_test)

# Long ones, with which ctest begins.
set_tests_properties(kv_snapshot_test kv_store_faults_test kv_store_damage_test PROPERTIES COST 40)
