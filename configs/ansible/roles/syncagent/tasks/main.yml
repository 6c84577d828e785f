- name: copy the package
  ansible.builtin.copy:
    src: "{{ syncagent_package }}"
    dest: /var/cache/syncagent.deb
    mode: "0644"
  when: syncagent_package != ""

- name: install it
  ansible.builtin.apt:
    deb: /var/cache/syncagent.deb
  when: syncagent_package != ""

- name: make the network on the first host
  ansible.builtin.command:
    cmd: syncagent init --name {{ syncagent_name }}
    creates: /etc/syncagent/identity.key
  when: inventory_hostname == syncagent_first

- name: start the first agent
  ansible.builtin.systemd:
    name: syncagent
    enabled: true
    state: started
  when: inventory_hostname == syncagent_first

# This fails on a host that lacks its identity or its configuration. Only such a host needs a token, and so the admin key.
- name: look for hosts that have not joined
  ansible.builtin.command: syncagent id
  changed_when: false
  failed_when: false
  check_mode: false
  register: syncagent_id

- name: make a token
  ansible.builtin.command: syncagent token
  delegate_to: "{{ syncagent_first }}"
  when: syncagent_id.rc != 0
  changed_when: false
  register: syncagent_token

- name: join them
  ansible.builtin.command: syncagent join {{ syncagent_token.stdout_lines | last }} --name {{ syncagent_name }}
  when: syncagent_token is not skipped

- name: start the agents
  ansible.builtin.systemd:
    name: syncagent
    enabled: true
    state: started

- name: ask the first host for its network
  ansible.builtin.command: syncagent status -o json
  delegate_to: "{{ syncagent_first }}"
  run_once: true
  changed_when: false
  check_mode: false
  register: syncagent_first_status

- name: look for hosts that were never admitted
  ansible.builtin.command: syncagent status -o json
  changed_when: false
  check_mode: false
  register: syncagent_status

- name: check that all hosts are in one network
  ansible.builtin.assert:
    that: (syncagent_status.stdout | from_json).network == (syncagent_first_status.stdout | from_json).network
    fail_msg: >-
      This host is in another network than {{ syncagent_first }}. If that host was rebuilt, stop its agent, remove /etc/syncagent/* and
      /var/lib/syncagent there, and set syncagent_first to a member that has the admin key.
    quiet: true

- name: admit them
  ansible.builtin.command:
    argv: [syncagent, acl, admit, "identity {{ syncagent_host.name }} {{ syncagent_host.peer_id }}"]
  vars:
    syncagent_host: "{{ syncagent_status.stdout | from_json }}"
  delegate_to: "{{ syncagent_first }}"
  throttle: 1
  when: "'\"no-policy\"' in syncagent_status.stdout"
  register: syncagent_admitted

- name: wait until they have the policy
  ansible.builtin.command: syncagent status -o json
  when: syncagent_admitted is changed
  changed_when: false
  register: syncagent_status
  until: "'\"no-policy\"' not in syncagent_status.stdout"
  retries: 60
  delay: 2

- name: make the directories of mirrors
  ansible.builtin.file:
    path: "{{ item.dir }}"
    state: directory
    owner: syncagent
    group: syncagent
    mode: "0755"
  loop: "{{ syncagent_mirrors }}"

- name: make room for a drop-in
  ansible.builtin.file:
    path: /etc/systemd/system/syncagent.service.d
    state: directory
    mode: "0755"
  when: syncagent_mirrors | length > 0

- name: let the service write there
  ansible.builtin.copy:
    dest: /etc/systemd/system/syncagent.service.d/mirrors.conf
    content: |
      [Service]
      ReadWritePaths={{ syncagent_mirrors | map(attribute='dir') | map('regex_replace', '^', '-') | join(' ') }}
    mode: "0644"
  when: syncagent_mirrors | length > 0
  notify: restart syncagent

- name: take the empty list of mirrors out of the example
  ansible.builtin.lineinfile:
    path: "{{ syncagent_config }}"
    line: "mirrors: []"
    state: absent
  when: syncagent_mirrors | length > 0

- name: configure mirrors
  ansible.builtin.blockinfile:
    path: "{{ syncagent_config }}"
    marker: "# {mark} mirrors by ansible"
    block: "{{ {'mirrors': syncagent_mirrors} | to_nice_yaml(indent=2) }}"
    validate: syncagent config check --config %s
  when: syncagent_mirrors | length > 0
  notify: reload syncagent
