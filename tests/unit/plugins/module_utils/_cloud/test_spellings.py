# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""However a cloud-config is saved, it has the clean file's data, or the cause is named."""

from __future__ import annotations

import pytest
import yaml
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import lint, tree
from hypothesis import given
from hypothesis import strategies as st

CLEAN = "#cloud-config\nwrite_files:\n- path: /etc/motd\n  content: Grüße\n"
MAIL = 'Content-Type: multipart/mixed; boundary="B"\n\n--B\nContent-Type: text/cloud-config\n\n{}\n--B--\n'


@given(st.text("aü #:'\"\t\n-", min_size=1), st.sampled_from(["\n", "\r\n"]), st.booleans(), st.booleans())
def test_equal_spellings_give_equal_data(content, end, brackets, is_mail):
    data = {"write_files": [{"path": "/etc/motd", "content": content}]}
    text = f"#cloud-config{end}" + yaml.safe_dump(data, default_flow_style=brackets, line_break=end, allow_unicode=True)
    assert lint.check_text((MAIL.format(text) if is_mail else text).encode()).data == data


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (f"\ufeff{CLEAN}", "line 1: begins with a byte order mark"),
        (CLEAN.replace("\n", "\r"), "line 1: has lines that end with CR alone"),
        (CLEAN.replace("path: ", "path:\t"), "line 3: has a tab"),
        (CLEAN.replace("  content", "\tcontent"), "line 4: is indented with a tab"),
        (f"{CLEAN}a: [{'a,' * tree.MAX_WRITTEN}]", "more than 25000 keys and values"),
        (f"{CLEAN}a: &a {'a' * 9000}\nb: [{'*a,' * 1000}]", "more than 8000000 characters after expanding aliases"),
    ],
    ids=["BOM", "CR", "tab", "indentation", "values", "aliases"],
)
def test_the_cause_is_named(text, cause):
    (finding,) = lint.check_text(text.encode()).findings
    assert cause in finding.sentence()
