using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Tables;
using Kapell.Transport.Names;

namespace Kapell.Consul.Discovery;

/// <summary>Answers DNS queries for services and nodes from the catalog.</summary>
/// <param name="read">Reads a route of the API with the agent's token for DNS, without waiting for an election.</param>
internal sealed class ConsulZone(AgentSettings settings, Func<string, CancellationToken, ValueTask<Reply>> read, IForwarder recursors,
    Prng random, TimeProvider time)
    : IResolver
{
    private const int AliasesMax = 3, NameServersMax = 3, HostLookupsMax = 128;
    private const DnsType ZoneTransfer = (DnsType)252;
    private readonly ZoneCatalog _catalog = new(settings, read, time);

    // One domain may lie below the other.
    private readonly string[] _domains =
        [.. new[] { settings.Domain, settings.AltDomain }.OfType<string>().OrderByDescending(static domain => domain.Length)];

    private int _hostLookups;

    public Task<DnsAnswer> ResolveAsync(string name, DnsType type, CancellationToken cancellation) =>
        ResolveAsync(name, type, AliasesMax, cancellation);

    private static DnsType TypeOf(IPAddress address) => address.AddressFamily == AddressFamily.InterNetwork ? DnsType.A : DnsType.Aaaa;

    private static bool Fits(IPAddress address, DnsType type) => type is DnsType.Any or DnsType.Srv || type == TypeOf(address);

    private static DnsRecord AddressRecord(string name, IPAddress address, int seconds) =>
        new(name, TypeOf(address), seconds, new AddressData(address));

    private static IEnumerable<DnsRecord> Metadata(string name, ZoneEntry entry, int seconds) =>
        entry.Metadata.Select(text => new DnsRecord(name, DnsType.Txt, seconds, text));

    private static string NodeName(ZoneEntry entry, string zone) => $"{entry.Node.Name.ToLowerInvariant()}.node.{zone}";

    private static bool IsHostName(string name) =>
        name.Length <= 253 && name.Split('.').All(static label => label.Length is > 0 and <= 63);

    private async Task<DnsAnswer> ResolveAsync(string name, DnsType type, int aliasesLeft, CancellationToken cancellation)
    {
        bool Contains(string zone) => name.EndsWith(zone, StringComparison.Ordinal) && (name == zone || name[^(zone.Length + 1)] == '.');
        if (Array.Find(_domains, Contains) is not { } domain)
        {
            DnsAnswer outside = await ReverseAsync(name, type, cancellation) ?? await recursors.AskAsync(name, type, cancellation);
            return outside.Code == DnsCode.Refused && settings.Recursors.Length > 0 ? DnsAnswer.Failed(DnsCode.ServerFailure) : outside;
        }

        Question question = new(name, type, domain, aliasesLeft, cancellation);
        return type switch
        {
            DnsType.Ns or DnsType.Soa => await NameServersAsync(question),
            ZoneTransfer => DnsAnswer.Failed(DnsCode.NotImplemented) with { Authoritative = true },
            _ when name == domain => Answer(question, []),
            _ => await LookUpAsync(question) ?? Answer(question, []) with { Code = DnsCode.NoSuchName },
        };
    }

    /// <returns>Null if the name does not exist.</returns>
    private async ValueTask<DnsAnswer?> LookUpAsync(Question question)
    {
        if (ZoneName.Parse(question.Name[..^(question.Domain.Length + 1)], settings.Datacenter) is not { } asked)
        {
            return null;
        }

        if (asked.Kind == "addr")
        {
            return EncodedAddress(question, asked.Subject);
        }

        if (asked.Kind == "node" && question.Type is not (DnsType.A or DnsType.Aaaa or DnsType.Txt or DnsType.Any))
        {
            return Answer(question, []);
        }

        if (await _catalog.FindAsync(asked.Target(settings.Datacenter), question.Cancellation) is not { } found)
        {
            return DnsAnswer.Failed(DnsCode.ServerFailure);
        }

        // A prepared query has chosen its instances, and their order.
        ZoneEntry[] entries = asked.Kind == "query" ? found : HealthyShuffled(found);
        if (entries is not [var first, ..])
        {
            return null;
        }

        if (asked.Kind == "node")
        {
            return await NodeAsync(question, first);
        }

        int seconds = first.Query?.Seconds ?? settings.Dns.SecondsOf(first.Query?.Service ?? asked.Subject);
        return question.Type == DnsType.Srv
            ? await ServicesAsync(question, entries, $"{first.Query?.Datacenter ?? asked.Datacenter}.{question.Domain}", seconds)
            : Answer(question, await AddressesAsync(question, entries, seconds));
    }

    private async Task<DnsAnswer?> ReverseAsync(string name, DnsType type, CancellationToken cancellation)
    {
        if (type != DnsType.Ptr || ZoneName.Reversed(name) is not { } ip || await _catalog.NameOfAsync(ip, cancellation) is not { } owner)
        {
            return null;
        }

        NameData target = new($"{owner.ToLowerInvariant()}.{settings.Domain}");
        return new DnsAnswer(DnsCode.NoError, [new DnsRecord(name, type, 0, target)]) { Authoritative = true };
    }

    private async Task<DnsAnswer> NameServersAsync(Question question)
    {
        ZoneEntry[]? servers = await _catalog.FindAsync($"health/service/{MemberTable.ServerService}?", question.Cancellation);
        int seconds = settings.Dns.NodeSeconds;
        DnsRecord[] glue = [.. (
            from server in HealthyShuffled(servers ?? [])
            let address = server.HostFor(question.Name, DnsType.Any).Address
            where address is not null
            select AddressRecord(NodeName(server, $"{settings.Datacenter}.{question.Domain}"), address, seconds)).Take(NameServersMax)];
        List<DnsRecord> names = [.. glue.Select(server => new DnsRecord(question.Domain, DnsType.Ns, seconds, new NameData(server.Name)))];
        if (question.Type == DnsType.Soa)
        {
            return Answer(question, [StartOfAuthority(question.Domain)]) with { Authority = names, Additional = glue };
        }

        return servers is null ? DnsAnswer.Failed(DnsCode.ServerFailure) : Answer(question, names) with { Additional = glue };
    }

    private DnsAnswer? EncodedAddress(Question question, string hex)
    {
        if (hex.Length is not (8 or 32) || !hex.All(char.IsAsciiHexDigit))
        {
            return hex.Length is 8 or 32 || hex.Contains('.', StringComparison.Ordinal) ? null : Answer(question, []);
        }

        IPAddress address = new(Convert.FromHexString(hex));
        return Answer(question, Fits(address, question.Type) ? [AddressRecord(question.Name, address, settings.Dns.NodeSeconds)] : []);
    }

    private async Task<DnsAnswer> NodeAsync(Question question, ZoneEntry node)
    {
        int seconds = settings.Dns.NodeSeconds;
        List<DnsRecord> metadata = [.. Metadata(question.Name, node, seconds)];
        return question.Type switch
        {
            DnsType.Txt => Answer(question, metadata),
            DnsType.Any => Answer(question, [.. await AddressesAsync(question, [node], seconds), .. metadata]),
            _ => Answer(question, await AddressesAsync(question, [node], seconds)) with
            {
                Additional = settings.Dns.AddsMetadata ? metadata : [],
            },
        };
    }

    /// <param name="zone">The data centre and the domain.</param>
    private async Task<DnsAnswer> ServicesAsync(Question question, ZoneEntry[] instances, string zone, int seconds)
    {
        List<DnsRecord> services = [], additional = [];
        HashSet<string> hostNames = [];
        foreach (ZoneEntry instance in instances)
        {
            ZoneHost host = instance.HostFor(question.Name, DnsType.Srv);
            string target = host.Name, node = NodeName(instance, zone);
            if (host.Address is { } address)
            {
                bool isByNode = host.IsNodeAddress && IsHostName(node);
                target = isByNode ? node : $"{Convert.ToHexStringLower(address.GetAddressBytes())}.addr.{zone}";
                additional.Add(AddressRecord(target, address, seconds));
            }
            else if (IsHostName(target))
            {
                hostNames.Add(target);
            }
            else
            {
                continue; // One invalid name would make the whole message unreadable.
            }

            services.Add(new DnsRecord(question.Name, DnsType.Srv, seconds, new ServiceData(1, instance.Weight, instance.Port, target)));
            additional.AddRange(settings.Dns.AddsMetadata && IsHostName(node) ? Metadata(node, instance, seconds) : []);
        }

        // A client can look up a missing address itself, so slow recursors delay the answer only briefly.
        Task<DnsRecord[]>[] lookups = [.. hostNames.Take(HostLookupsMax).Select(host => FollowUnlessBusyAsync(question, host, seconds))];
        await ((Task)Task.WhenAll(lookups)).WaitAsync(settings.Dns.RecursorTimeout / 4, time, question.Cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        DnsRecord[][] resolved = await Task.WhenAll(lookups.Where(static lookup => lookup.IsCompleted));
        additional.AddRange(resolved.SelectMany(static records => records));
        return Answer(question, [.. services.Distinct()]) with { Additional = [.. additional.Distinct()] };
    }

    /// <summary>Returns the entries' addresses. If none fits the question, the answer is an alias for one of their host names.</summary>
    private async ValueTask<List<DnsRecord>> AddressesAsync(Question question, ZoneEntry[] entries, int seconds)
    {
        List<DnsRecord> records = [];
        HashSet<IPAddress> seen = [];
        string? alias = null;
        foreach (ZoneEntry entry in entries)
        {
            ZoneHost host = entry.HostFor(question.Name, question.Type);
            if (host.Address is null)
            {
                alias ??= IsHostName(host.Name) ? host.Name : null;
            }
            else if (Fits(host.Address, question.Type) && records.Count < settings.Dns.AddressesMax && seen.Add(host.Address))
            {
                records.Add(AddressRecord(question.Name, host.Address, seconds));
            }
        }

        // TXT has no addresses, and a name with addresses is no alias.
        bool hasAddress = question.Type == DnsType.Txt && entries.Any(e => e.HostFor(question.Name, question.Type).Address is not null);
        if (records.Count > 0 || alias is null || hasAddress)
        {
            return records;
        }

        DnsRecord[] followed = await FollowAsync(question, alias, entries[0].IsInstance ? seconds : null);
        return [new DnsRecord(question.Name, DnsType.Cname, seconds, new NameData(alias)), .. followed];
    }

    /// <summary>Leaves most of the forwarder's capacity to the clients' own questions.</summary>
    private async Task<DnsRecord[]> FollowUnlessBusyAsync(Question question, string host, int seconds)
    {
        try
        {
            return Interlocked.Increment(ref _hostLookups) > 2 * HostLookupsMax ? [] : await FollowAsync(question, host, seconds);
        }
        finally
        {
            Interlocked.Decrement(ref _hostLookups);
        }
    }

    /// <summary>Resolves a host name, in this zone or by the recursors.</summary>
    /// <param name="seconds">The TTL for the records; null keeps their own.</param>
    private async Task<DnsRecord[]> FollowAsync(Question question, string host, int? seconds)
    {
        if (question.AliasesLeft == 0)
        {
            return [];
        }

        DnsType type = question.Type == DnsType.Aaaa ? DnsType.Aaaa : DnsType.A;
        DnsAnswer answer = await ResolveAsync(host, type, question.AliasesLeft - 1, question.Cancellation);
        if (answer is { Code: DnsCode.NoError, Answers: [] } && question.Type is DnsType.Srv or DnsType.Any)
        {
            answer = await ResolveAsync(host, DnsType.Aaaa, question.AliasesLeft - 1, question.Cancellation);
        }

        return [.. answer.Answers.Select(record => record with { Seconds = seconds ?? record.Seconds })];
    }

    private ZoneEntry[] HealthyShuffled(ZoneEntry[] entries)
    {
        ZoneEntry[] healthy = Array.FindAll(
            entries, entry => entry.Health == Check.Passing || (entry.Health == Check.Warning && !settings.Dns.NeedsPassing));
        lock (random)
        {
            for (int i = healthy.Length - 1; i > 0; i--)
            {
                int other = random.NextInt(0, i + 1);
                (healthy[i], healthy[other]) = (healthy[other], healthy[i]);
            }
        }

        return healthy;
    }

    private DnsAnswer Answer(Question question, List<DnsRecord> records) => new(DnsCode.NoError, records)
    {
        Authority = records.Count == 0 ? [StartOfAuthority(question.Domain)] : [],
        Authoritative = true,
        Trimming = settings.Dns.Trimming,
    };

    private DnsRecord StartOfAuthority(string domain)
    {
        int seconds = settings.Dns.NegativeSeconds;
        ZoneData zone = new("ns." + domain, "hostmaster." + domain, (uint)time.GetUtcNow().ToUnixTimeSeconds(), (uint)seconds);
        return new DnsRecord(domain, DnsType.Soa, seconds, zone with { Timers = settings.Dns.ZoneTimers });
    }

    /// <param name="Domain">The agent's domain in which the name lies. The answer's names lie in it too.</param>
    private readonly record struct Question(string Name, DnsType Type, string Domain, int AliasesLeft, CancellationToken Cancellation);
}
