---
# First, so that none is removed as unused between the look for it and its unit.
- name: build | Mark built images for removal once no unit needs them
  ansible.builtin.command:
    argv: "{{ ['/usr/lib/flotilla/docker-images'] + __service_result.builds | map(attribute='name') }}"
  changed_when: false
  # an image without the mark only takes disk space
  failed_when: false
  ignore_unreachable: true

- name: build | Check which machines have the images
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', __service_script, 'sh'] + __service_result.builds | map(attribute='name') }}"
  register: __service_has
  changed_when: false
  failed_when: false
  check_mode: false
  ignore_unreachable: true
  vars:
    __service_script: for image; do docker image inspect "$image" >/dev/null && echo "$image"; done

- name: build | Choose a build machine for each image
  flotilla.cluster.decision:
    about: build
    given:
      builds: "{{ __service_result.builds }}"
    gather: [__service_has]
  register: __service_build_plan
  run_once: true

- name: build | Build and distribute missing images
  ansible.builtin.include_tasks: image.yml
  loop: "{{ __service_build_plan.due }}"
  loop_control:
    loop_var: __service_build
    label: "{{ __service_build.name }}"

# Replicas go only to machines that have the images. A host that could not load one has left the play.
- name: build | Deploy with the images
  ansible.builtin.import_tasks: deploy.yml
  vars:
    __service_builds: done
