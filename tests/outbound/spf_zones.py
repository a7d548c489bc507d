# SPDX-License-Identifier: Apache-2.0
"""Generated SPF policies, and what pyspf makes of them."""

import collections
import dataclasses
import ipaddress
import random
from unittest import mock

import spf

ZONE = "spf.test"
CLIENTS = ["198.51.100.7", "198.51.100.130", "203.0.113.9", "2001:db8:1::7", "2001:db8:1:8000::c"]
LOCAL_PARTS = ["ann", "ann.lee", "ann-lee+news", "ann=lee"]
INVALID_TERMS = [
    "al", "all/8", "ip4:198.51.100", "ip4:198.51.100.7/33", "ip4:198.51.100.7/08", "ip6:2001:db8::/129", "a/24/64", "a:",
    "mx:test", "a:host.123", "ptr/8", "exists", "include", "exists:%{z}.test", "a:100%.test", "exists:%{c}.test", "1x=y",
]  # fmt: skip
MACROS = ["%{l}", "%{l1r-+}", "%{l2-+=}", "%{ir}.%{v}", "%{i2}", "%{o1r}", "%{d2r}", "%{h}", "%{p}"]


@dataclasses.dataclass
class Case:
    client: str
    sender: str
    helo: str
    policies: list


class Reference(spf.query):
    """pyspf with the void limit on terms, as in RFC 7208, section 4.6.4. It would also count each host of mx and ptr, and %{p}."""

    is_in_term = False

    def dns_mx(self, domainname):
        return self.counting_once(super().dns_mx, domainname)

    def validated_ptrs(self):
        return self.counting_once(super().validated_ptrs)

    def counting_once(self, function, *arguments):
        self.is_in_term = True
        try:
            return function(*arguments)
        finally:
            self.is_in_term = False

    def dns_a(self, domainname, kind="A"):
        return self.dns(domainname, kind, ignore_void=self.is_in_term)

    def getp(self):
        before, self.void_lookups = self.void_lookups, 0
        name = super().getp()
        self.void_lookups = before
        return name


class Zones:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.records = collections.defaultdict(set)
        self.hosts = [f"h{number}.hosts.{ZONE}" for number in range(12)]
        for host in self.hosts:
            for address in self.random.sample([*CLIENTS, "198.51.100.8", "192.0.2.99", "2001:db8:1::8"], 2):
                self.add_address(host, address)
            for exchanger in self.random.sample(self.hosts, self.random.choice([0, 1, 2, 3, 10, 11])):
                self.records[host, "MX"].add((10, exchanger))
        for client, host in zip(CLIENTS[1:], self.hosts, strict=False):
            self.records[ipaddress.ip_address(client).reverse_pointer, "PTR"].add(host)
        for client, host in zip(CLIENTS[2:4], self.hosts[1:], strict=False):
            self.add_address(host, client)

    def add_address(self, name, address):
        self.records[name.lower(), "AAAA" if ":" in address else "A"].add(address)

    def term(self, case, domain, others):
        pick = self.random.choice
        kind = pick(["ip4", "ip6", "a", "a", "mx", "mx", "ptr", "exists", "include", "include"])
        if kind == "ip4":
            argument = f":{pick(CLIENTS[:3])}{pick(['', '', '/0', '/24', '/25', '/31'])}"
        elif kind == "ip6":
            argument = f":{pick(CLIENTS[3:])}{pick(['', '', '/0', '/48', '/49', '/127'])}"
        elif kind == "ptr":
            argument = pick(["", f":hosts.{ZONE}", f":{pick(self.hosts)}"])
        elif kind == "include":
            argument = f":{pick(others)}"
        elif kind == "exists":
            spec = f"{pick(MACROS)}.e.%{{d}}"
            argument = f":{spec}"
            if self.random.random() < 0.5:
                self.add_address(self.expand(case, domain, spec), "127.0.0.2")
        else:
            target = pick(["", ":%{h}", f":gone.{ZONE}", *(f":{host}" for host in self.hosts)])
            argument = target + pick(["", "", "", "/28", "//64", "/24//124"])
        return pick(["", "", "+", "-", "~", "?"]) + pick([kind, kind, kind.upper()]) + argument

    def add_policy(self, case, domain, others):
        chance = self.random.random
        terms = [self.term(case, domain, others) for _ in range(self.random.choice([0, 1, 2, 3, 4, 6]))]
        if chance() < 0.08:
            terms[:0] = [f"a:filler.{ZONE}"] * self.random.randint(8, 10)
            self.add_address(f"filler.{ZONE}", "192.0.2.250")
            self.add_address(f"filler.{ZONE}", "2001:db8:2::1")
        terms.append(self.random.choice(["-all", "-all", "~all", "?all", "all", "note=%{d}", f"redirect={self.random.choice(others)}"]))
        if chance() < 0.05:
            terms.insert(self.random.randint(0, len(terms)), self.random.choice(INVALID_TERMS))
        texts = [" ".join(["v=spf1", *terms]), "site-verification=1", "v=spf1 ?all"]
        texts = self.random.choices([texts[:1], texts[:2], texts[1:2], texts], [60, 32, 6, 2])[0]
        self.records[domain, "TXT"].update(texts)
        case.policies.append((domain, texts))

    def add_case(self, number):
        pick = self.random.choice
        domains = [f"{label}.c{number}.{ZONE}" for label in ("top", "one", "two", "three")]
        case = Case(pick(CLIENTS), f"{pick(LOCAL_PARTS)}@{domains[0]}", pick(self.hosts), [])
        if self.random.random() < 0.1:
            case.sender, case.helo = "", domains[0]
        for index, domain in enumerate(domains):
            self.add_policy(case, domain, domains[index + 1 :] or [domains[0], f"gone.{ZONE}"])
        return case

    def look_up(self, name, kind, *_):
        values = sorted(self.records.get((name, kind), ()))
        return [((name, kind), [value.encode()] if kind == "TXT" else value) for value in values]

    def expand(self, case, domain, spec):
        query = Reference(case.client, case.sender, case.helo)
        query.d = domain
        with mock.patch.object(spf, "DNSLookup", self.look_up):
            return query.expand(spec)

    def expected(self, case):
        """Returns pyspf's result, or None if it may be wrong: pyspf counts a redirect as a lookup even if it is not followed."""
        query = Reference(case.client, case.sender, case.helo)
        with mock.patch.object(spf, "DNSLookup", self.look_up):
            result = query.check()[0]
        return None if query.lookups > spf.MAX_LOOKUP and "redirect=" in str(case.policies) else result

    def zone_file(self):
        """Splits each text into short strings, which the server must join."""
        formats = {
            "TXT": lambda text: " ".join(f'"{text[at : at + 50]}"' for at in range(0, len(text), 50)),
            "MX": lambda value: f"{value[0]} {value[1]}.",
            "PTR": lambda name: f"{name}.",
        }
        return "\n".join(
            f"{name}. {kind} {formats.get(kind, str)(value)}" for (name, kind), values in self.records.items() for value in sorted(values)
        )
