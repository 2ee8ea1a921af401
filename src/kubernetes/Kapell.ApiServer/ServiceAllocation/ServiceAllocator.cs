using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>An IP address or node port that a service uses, with the name of its range.</summary>
internal readonly record struct Allocation(string Range, string Member);

/// <summary>The cluster's service IP and node port ranges, with their repair loop.</summary>
internal sealed class ServiceAllocator
{
    private static readonly TimeSpan RepairEvery = TimeSpan.FromMinutes(3);

    private readonly IObjectStore _store;
    private readonly ResourceDefinition _services;
    private readonly TimeProvider _time;
    private readonly Prng _random;
    private readonly ConcurrentDictionary<string, RangeStore[]> _more = new(StringComparer.Ordinal); // by ServiceCIDR name
    private readonly ConcurrentDictionary<string, bool> _terminating = new(StringComparer.Ordinal); // ServiceCIDR names

    public ServiceAllocator(IObjectStore store, ResourceDefinition services, ServerOptions options, ulong seed, TimeProvider time)
    {
        _store = store;
        _services = services;
        _time = time;
        Prng random = new(seed);
        _random = random;
        string[] cidrs = options.ServiceClusterIpRange.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        Addresses = [.. cidrs.Select((cidr, i) => new RangeStore(
            AllocationRange.OfAddresses(i == 0 ? "serviceips" : "secondaryserviceips", cidr), store, random.NextUInt64()))];
        Ports = new RangeStore(AllocationRange.OfPorts("servicenodeports", options.ServiceNodePortRange), store, random.NextUInt64());
    }

    /// <summary>The IP ranges of --service-cluster-ip-range. The first has the cluster's primary family.</summary>
    public IReadOnlyList<RangeStore> Addresses { get; }

    public RangeStore Ports { get; }

    /// <summary>The address of default/kubernetes: the first of the primary range.</summary>
    public string FirstAddress => Addresses[0].Range.MemberAt(0);

    /// <summary>Returns the addresses reserved by IPAddress objects that the allocator did not create.</summary>
    public Func<IEnumerable<Allocation>> Foreign { get; set; } = static () => [];

    private IEnumerable<RangeStore> AllAddresses =>
        Addresses.Concat(_more.OrderBy(static m => m.Key, StringComparer.Ordinal).SelectMany(static m => m.Value));

    private IEnumerable<RangeStore> OpenAddresses => Addresses.Concat(_more.Where(m => !_terminating.ContainsKey(m.Key))
        .OrderBy(static m => m.Key, StringComparer.Ordinal).SelectMany(static m => m.Value));

    /// <summary>The ranges of an IP family that are not being deleted, in the order in which they are filled.</summary>
    public IReadOnlyList<RangeStore> OpenAddressesOf(string family) => [.. OpenAddresses.Where(a => a.Range.Family == family)];

    public IReadOnlyList<RangeStore> AddressesOf(string family) => [.. AllAddresses.Where(a => a.Range.Family == family)];

    public RangeStore? RangeOf(string address) => AllAddresses.FirstOrDefault(a => a.Range.OffsetOf(address) >= 0);

    /// <summary>True if the address is in the named terminating ServiceCIDR and in no range that stays.</summary>
    public bool IsOnlyIn(string cidr, string address) => _more.GetValueOrDefault(cidr, []).Any(r => r.Range.OffsetOf(address) >= 0)
        && !OpenAddresses.Any(r => r.Range.OffsetOf(address) >= 0);

    /// <summary>True if a stored Service depends on the named terminating ServiceCIDR. Reads the store: watches may lag.</summary>
    public async Task<bool> IsNeededAsync(string cidr, CancellationToken cancellation) =>
        (await _store.ListAsync(_services, "", cancellation)).Items
            .SelectMany(static s => AddressTexts(s.Spec)).Any(a => IsOnlyIn(cidr, a));

    /// <summary>Adds or replaces the ranges of a ServiceCIDR.</summary>
    public void Add(string name, IReadOnlyList<string> cidrs, bool isTerminating)
    {
        _ = isTerminating ? _terminating.TryAdd(name, true) : _terminating.TryRemove(name, out _);
        lock (_random)
        {
            if (!_more.TryGetValue(name, out RangeStore[]? there) || !there.Select(static r => r.Range.Text).SequenceEqual(cidrs))
            {
                _more[name] = [.. cidrs.Select((c, i) => AllocationRange.TryOfAddresses($"servicecidr-{name}-{i}", c))
                    .OfType<AllocationRange>()
                    .Select(r => new RangeStore(r, _store, _random.NextUInt64()))];
            }
        }
    }

    public void Forget(string name)
    {
        _more.TryRemove(name, out _);
        _terminating.TryRemove(name, out _);
    }

    public IEnumerable<Allocation> HeldBy(JsonElement spec)
    {
        foreach (string address in AddressTexts(spec))
        {
            if (RangeOf(address) is { } range)
            {
                yield return new Allocation(range.Range.Name, address);
            }
        }

        foreach (long port in spec.Items("ports").Select(p => p.Long("nodePort")).Append(spec.Long("healthCheckNodePort")).Where(p => p > 0)
            .Distinct())
        {
            yield return new Allocation(Ports.Range.Name, port.ToString(CultureInfo.InvariantCulture));
        }
    }

    public IEnumerable<Allocation> HeldBy(JsonObject service) => HeldBy(KubeObject.From(service).Spec);

    public Task ReleaseAsync(Allocation allocation, CancellationToken cancellation) =>
        AllAddresses.Append(Ports).FirstOrDefault(r => r.Range.Name == allocation.Range)?.GiveBackAsync(allocation.Member, cancellation)
            ?? Task.CompletedTask;

    /// <summary>
    /// Reconciles the bitmaps with the services at startup and every few minutes, like upstream's service repair controllers.
    /// </summary>
    public async Task RepairForEverAsync(CancellationToken cancellation)
    {
        HashSet<Allocation> suspects = [];
        while (true)
        {
            suspects = await RepairAsync(suspects, cancellation);
            await _time.DelayAsync(RepairEvery, cancellation);
        }
    }

    /// <summary>
    /// Marks the allocations that services use, and releases those that were unused in two consecutive rounds; one round is not enough,
    /// because a new service allocates before it is stored. Returns the allocations found unused in this round.
    /// </summary>
    internal async Task<HashSet<Allocation>> RepairAsync(HashSet<Allocation> suspects, CancellationToken cancellation)
    {
        HashSet<Allocation> marked = [];
        foreach (RangeStore range in AllAddresses.Append(Ports))
        {
            marked.UnionWith((await range.InUseAsync(cancellation)).Select(m => new Allocation(range.Range.Name, m)));
        }

        // List the services after reading the bitmaps, so that every service stored before that read is seen.
        ObjectList list = await _store.ListAsync(_services, "", cancellation);
        HashSet<Allocation> held = [.. list.Items.SelectMany(s => HeldBy(s.Spec)), .. Foreign()];
        foreach (Allocation missing in held.Except(marked).ToArray())
        {
            RangeStore range = AllAddresses.Append(Ports).First(r => r.Range.Name == missing.Range);
            await range.TakeAsync(missing.Member, dryRun: false, cancellation);
        }

        HashSet<Allocation> leaked = [.. marked.Except(held)];
        foreach (Allocation lost in leaked.Intersect(suspects).ToArray())
        {
            await ReleaseAsync(lost, cancellation);
            leaked.Remove(lost);
        }

        return leaked;
    }

    private static string[] AddressTexts(JsonElement spec)
    {
        string[] all = [.. spec.Items("clusterIPs").Where(i => i.ValueKind == JsonValueKind.String).Select(i => i.GetString()!)];
        all = all.Length > 0 ? all : [spec.Text("clusterIP")];
        return [.. all.Where(a => a.Length > 0 && a != "None")];
    }
}
