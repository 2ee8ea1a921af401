using System.Collections.Concurrent;
using System.Text.Json.Nodes;
using System.Threading.Channels;
using Kapell.ApiServer.Http;
using Kapell.Client;
using Kapell.Kinds.Resources.Networking;
using Kapell.Machinery;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>
/// Reconciles ServiceCIDR and IPAddress objects: each ServiceCIDR is a range for service IPs, each service IP has an IPAddress, and an
/// IPAddress created by another client reserves its address.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/servicecidrs</remarks>
internal sealed class ServiceRanges(IObjectStore store, ServiceAllocator allocator, TimeProvider time)
{
    private const string Finalizer = "networking.k8s.io/service-cidr-finalizer";
    private const string ManagedBy = "ipaddress.kubernetes.io/managed-by";
    private const string Manager = "ipallocator.k8s.io";
    private static readonly TimeSpan RetryAfter = TimeSpan.FromSeconds(5);

    /// <summary>The time for every API server to see a ServiceCIDR's deletion, and to store the Services it was allocating for.</summary>
    private static readonly TimeSpan DeletionGracePeriod = TimeSpan.FromSeconds(10);
    private readonly Channel<Func<CancellationToken, Task>> _work = Channel.CreateUnbounded<Func<CancellationToken, Task>>(
        new UnboundedChannelOptions { SingleReader = true });
    private readonly ConcurrentDictionary<ObjectKey, string[]> _known = new();
    private readonly ConcurrentDictionary<string, ObjectKey> _holders = new(StringComparer.Ordinal); // the inverse of _known
    private readonly ConcurrentDictionary<string, bool> _foreign = new(StringComparer.Ordinal);

    /// <summary>Creates the default ServiceCIDR from --service-cluster-ip-range.</summary>
    public async Task EnsureDefaultAsync(CancellationToken cancellation)
    {
        JsonObject made = new()
        {
            ["metadata"] = new JsonObject { ["name"] = NetworkAddressResources.DefaultCidr, ["finalizers"] = new JsonArray(Finalizer) },
            ["spec"] = new JsonObject { ["cidrs"] = new JsonArray([.. allocator.Addresses.Select(static a => (JsonNode)a.Range.Text)]) },
            ["status"] = new JsonObject { ["conditions"] = new JsonArray(Ready(true, "", "Kubernetes Service CIDR is ready")) },
        };
        try
        {
            await store.CreateAsync(NetworkAddressResources.ServiceCidr, made, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // An earlier start or another API server created the ServiceCIDR.
        }
    }

    public void ServiceSeen(KubeObject service)
    {
        string[] now = [.. allocator.HeldBy(service.Spec).Where(a => a.Range != allocator.Ports.Range.Name).Select(static a => a.Member)];
        string[] before = _known.GetValueOrDefault(service.Key, []);
        if (!now.SequenceEqual(before))
        {
            _known[service.Key] = now;
            Move(service.Key, now.Except(before), before.Except(now));
        }
    }

    public void ServiceGone(ObjectKey service)
    {
        if (_known.TryRemove(service, out string[]? before))
        {
            Move(service, [], before);
        }
    }

    public void AddressSeen(KubeObject address)
    {
        if (address.Labels.GetValueOrDefault(ManagedBy) != Manager && _foreign.TryAdd(address.Name, true))
        {
            _work.Writer.TryWrite(cancellation => KeepReservationAsync(address.Name, cancellation));
        }
    }

    public void AddressGone(ObjectKey address)
    {
        if (_foreign.TryRemove(address.Name, out _))
        {
            _work.Writer.TryWrite(cancellation => KeepReservationAsync(address.Name, cancellation));
        }
    }

    /// <summary>The addresses reserved by IPAddress objects that the allocator did not create.</summary>
    public IEnumerable<Allocation> Foreign => _foreign.Keys.Select(a => (Range: allocator.RangeOf(a), Address: a))
        .Where(static a => a.Range is not null).Select(static a => new Allocation(a.Range!.Range.Name, a.Address));

    public void CidrSeen(KubeObject cidr)
    {
        if (cidr.Name != NetworkAddressResources.DefaultCidr)
        {
            // Allocate from a ServiceCIDR only once it has the finalizer; otherwise it could be deleted right after an allocation.
            if (cidr.Metadata.Items("finalizers").Any(static f => f.GetString() == Finalizer))
            {
                allocator.Add(cidr.Name, [.. cidr.Spec.Items("cidrs").Select(static c => c.GetString() ?? "")], cidr.IsDeleting);
            }

            _work.Writer.TryWrite(cancellation => KeepCidrAsync(cidr, cancellation));
        }
    }

    public void CidrGone(ObjectKey cidr) => allocator.Forget(cidr.Name);

    public async Task RunAsync(CancellationToken cancellation)
    {
        await foreach (Func<CancellationToken, Task> step in _work.Reader.ReadAllAsync(cancellation))
        {
            try
            {
                await step(cancellation);
            }
            catch (StatusException e) when (!e.IsNotFound && !e.IsAlreadyExists)
            {
                _ = AgainAsync(step, cancellation);
            }
            catch (StatusException)
            {
                // NotFound or AlreadyExists: the desired state is already reached.
            }
        }
    }

    private async Task AgainAsync(Func<CancellationToken, Task> step, CancellationToken cancellation)
    {
        await Task.WhenAny(time.DelayAsync(RetryAfter, cancellation));
        if (!cancellation.IsCancellationRequested) // requeueing during shutdown would keep the loop running forever
        {
            _work.Writer.TryWrite(step);
        }
    }

    // A failed step is repeated after later ones, so each step decides by the state at the time when it runs.
    private void Move(ObjectKey service, IEnumerable<string> added, IEnumerable<string> removed)
    {
        foreach (string address in removed)
        {
            _holders.TryRemove(KeyValuePair.Create(address, service));
            _work.Writer.TryWrite(cancellation => ReleaseAsync(service, address, cancellation));
        }

        foreach (string address in added)
        {
            _holders[address] = service;
            _work.Writer.TryWrite(cancellation => CreateIfHeldAsync(address, cancellation));
        }
    }

    private async Task KeepReservationAsync(string address, CancellationToken cancellation)
    {
        if (allocator.RangeOf(address) is not { } range)
        {
            return;
        }

        if (_foreign.ContainsKey(address))
        {
            await range.TakeAsync(address, dryRun: false, cancellation);
        }
        else if (!_holders.ContainsKey(address))
        {
            await range.GiveBackAsync(address, cancellation);
        }
    }

    private async Task ReleaseAsync(ObjectKey service, string address, CancellationToken cancellation)
    {
        if (await store.GetAsync(NetworkAddressResources.IPAddress, new ObjectKey("", address), cancellation) is { } there
            && there.Spec.Get("parentRef").Text("namespace") == service.Namespace
            && there.Spec.Get("parentRef").Text("name") == service.Name)
        {
            await store.DeleteAsync(NetworkAddressResources.IPAddress, there.Key, new Preconditions(there.Uid), cancellation);
        }

        await CreateIfHeldAsync(address, cancellation); // The next holder may have found the former IPAddress in its way.
    }

    private async Task CreateIfHeldAsync(string address, CancellationToken cancellation)
    {
        if (!_holders.TryGetValue(address, out ObjectKey service))
        {
            return;
        }

        try
        {
            await store.CreateAsync(NetworkAddressResources.IPAddress, new JsonObject
            {
                ["metadata"] = new JsonObject
                {
                    ["name"] = address,
                    ["labels"] = new JsonObject
                    {
                        ["ipaddress.kubernetes.io/ip-family"] = address.Contains(':', StringComparison.Ordinal) ? "IPv6" : "IPv4",
                        [ManagedBy] = Manager,
                    },
                },
                ["spec"] = new JsonObject
                {
                    ["parentRef"] = new JsonObject { ["group"] = "", ["resource"] = "services", ["namespace"] = service.Namespace,
                        ["name"] = service.Name },
                },
            }, cancellation);
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // An earlier start or another API server created the IPAddress.
        }
    }

    /// <summary>Maintains a ServiceCIDR's finalizer and Ready condition. Its deletion waits until no service IP depends on it.</summary>
    private async Task KeepCidrAsync(KubeObject cidr, CancellationToken cancellation)
    {
        bool isInGrace = KubeTime.TryParse(cidr.Metadata.Text("deletionTimestamp"), out DateTimeOffset deleted)
            && time.GetUtcNow() < deleted + DeletionGracePeriod;
        bool isNeeded = cidr.IsDeleting && (_known.Values.SelectMany(static a => a).Any(a => allocator.IsOnlyIn(cidr.Name, a))
            || (!isInGrace && await allocator.IsNeededAsync(cidr.Name, cancellation)));
        bool isFree = cidr.IsDeleting && !isInGrace && !isNeeded;
        KubeObject after = await store.UpdateAsync(NetworkAddressResources.ServiceCidr, cidr.Key, new Preconditions(cidr.Uid), o =>
        {
            JsonObject metadata = o.ObjectOrNew("metadata");
            JsonArray finalizers = metadata["finalizers"] as JsonArray ?? [];
            JsonNode[] others = [.. finalizers.Where(static f => f?.GetValue<string>() != Finalizer).Select(static f => f!.DeepClone())];
            if (isFree || metadata["deletionTimestamp"] is null)
            {
                metadata["finalizers"] = new JsonArray(isFree ? others : [.. others, Finalizer]);
            }

            JsonObject condition = isNeeded
                ? Ready(false, "Terminating",
                    "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new ServiceCIDR")
                : Ready(true, "", "Kubernetes Service CIDR is ready");
            JsonObject? before = o.ObjectOrNew("status").Items("conditions").FirstOrDefault(static c => c.Text("type") == "Ready");
            if (before.Text("status") != condition.Text("status"))
            {
                JsonObject status = o.ObjectOrNew("status");
                status["conditions"] = new JsonArray(
                    [.. status.Items("conditions").Where(static c => c.Text("type") != "Ready").Select(static c => c.DeepClone()),
                        condition]);
            }

            return o;
        }, cancellation);
        if (cidr.IsDeleting && isFree && !after.Root.Get("metadata").Items("finalizers").Any())
        {
            await store.DeleteAsync(NetworkAddressResources.ServiceCidr, cidr.Key, new Preconditions(cidr.Uid), cancellation);
        }
        else if (cidr.IsDeleting && !isFree)
        {
            _ = AgainAsync(again => KeepCidrAsync(cidr, again), cancellation);
        }
    }

    private JsonObject Ready(bool isReady, string reason, string message) => new()
    {
        ["type"] = "Ready", ["status"] = isReady ? "True" : "False", ["reason"] = reason, ["message"] = message,
        ["lastTransitionTime"] = KubeTime.Format(time.GetUtcNow()),
    };
}
