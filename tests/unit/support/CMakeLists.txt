kv739_tests(support_tests TESTS history_test.cc process_test.cc SUPPORT fake_file_system_test.cc
  LIBS kv739_test_history kv739_test_process kv739_fake_disk LABELS unit TIMEOUT 60)
kv739_add_test(fake_file_system_test support_tests ARGS fake_file_system_test.cc
  LABELS unit TIMEOUT 60)
