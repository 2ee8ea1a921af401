using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.ServiceAllocation;

/// <summary>
/// Allocates the cluster IPs, IP families and node ports of a service on create and update, and releases those that it no longer needs.
/// </summary>
/// <remarks>Kubernetes: pkg/registry/core/service/storage alloc.go, storage.go</remarks>
internal sealed class ServiceAdmission(ServiceAllocator allocator) : IAdmission, ICommitObserver
{
    private const string None = "None";

    public bool Handles(AdmissionRequest request) =>
        request.Definition is { Group: "", Plural: "services" } && request.Subresource.Length == 0
            && request.Operation != AdmissionOperation.Connect;

    public async ValueTask MutateAsync(AdmissionRequest request, CancellationToken cancellation)
    {
        if (request.Operation == AdmissionOperation.Delete)
        {
            return;
        }

        JsonObject spec = request.Object!.ObjectOrNew("spec");
        JsonObject? old = request.OldObject.Object("spec");

        if (old is not null)
        {
            KeepOld(spec, old);
            DropWithType(spec, old);
        }

        AlignAddresses(spec, old);
        List<Allocation> taken = [];
        request.OnFailure.Add(async stop =>
        {
            foreach (Allocation allocation in taken)
            {
                await allocator.ReleaseAsync(allocation, stop);
            }
        });
        HashSet<Allocation> held = request.OldObject is { } before ? [.. allocator.HeldBy(before)] : [];
        await TakeAddressesAsync(request, spec, taken, cancellation);
        await TakePortsAsync(request, spec, held, taken, cancellation);
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async Task CommittedAsync(ResourceDefinition resource, IndexedObject before, IndexedObject? after, List<string> warnings)
    {
        if (resource is not { Group: "", Plural: "services" })
        {
            return;
        }

        foreach (Allocation free in allocator.HeldBy(before.Tree).Except(after is null ? [] : allocator.HeldBy(after.Tree)))
        {
            try
            {
                await allocator.ReleaseAsync(free, CancellationToken.None);
            }
            catch (StatusException e)
            {
                warnings.Add($"{free.Member} stays allocated for a few minutes, until the next repair: {e.Message}");
            }
        }
    }

    /// <summary>Keeps clusterIPs[0] in sync with clusterIP for clients that set only clusterIP.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service/storage normalizeClusterIPs</remarks>
    private static void AlignAddresses(JsonObject spec, JsonObject? old)
    {
        string single = spec.Text("clusterIP");
        bool onlySingleChanged = single != old.Text("clusterIP") && spec["clusterIPs"].SameAs(old?["clusterIPs"]);
        if (single.Length == 0 && onlySingleChanged)
        {
            spec.Remove("clusterIPs");
        }
        else if (single.Length > 0 && (onlySingleChanged || !spec.HasItems("clusterIPs")))
        {
            spec["clusterIPs"] = new JsonArray(single);
        }
    }

    /// <summary>Keeps the allocated values that an update omits.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service/storage patchAllocatedValues</remarks>
    private static void KeepOld(JsonObject spec, JsonObject old)
    {
        if (NeedsAddress(spec) && spec.Text("clusterIP").Length == 0)
        {
            CopyIfAny(spec, old, "clusterIP");
        }

        if (!spec.HasItems("clusterIPs") && spec.Text("clusterIP") == old.Text("clusterIP"))
        {
            CopyIfAny(spec, old, "clusterIPs");
        }

        if (AllocatesPorts(spec) && AllocatesPorts(old))
        {
            HashSet<long> asked = [.. Ports(spec).Select(static p => p.Long("nodePort"))];
            foreach (JsonObject port in Ports(spec).Where(static p => p.Long("nodePort") == 0))
            {
                long number = Ports(old).FirstOrDefault(o => o.Text("name") == port.Text("name")).Long("nodePort");
                if (!asked.Contains(number))
                {
                    port["nodePort"] = number;
                }
            }
        }

        if (NeedsHealthPort(spec) && NeedsHealthPort(old) && spec.Long("healthCheckNodePort") == 0)
        {
            CopyIfAny(spec, old, "healthCheckNodePort");
        }
    }

    /// <summary>Drops fields that only the service's previous type needed, unless the client changed them too.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service dropTypeDependentFields</remarks>
    private static void DropWithType(JsonObject spec, JsonObject old)
    {
        DropUnless(IsBalanced, "allocateLoadBalancerNodePorts");
        DropUnless(IsBalanced, "loadBalancerClass");
        DropUnless(IsExternal, "externalTrafficPolicy");

        void DropUnless(Func<JsonObject, bool> needs, string field)
        {
            if (needs(old) && !needs(spec) && JsonNode.DeepEquals(spec[field], old[field]))
            {
                spec.Remove(field);
            }
        }
    }

    private static bool IsBalanced(JsonObject spec) => spec.Text("type") == "LoadBalancer";

    private static bool IsExternal(JsonObject spec) =>
        NeedsPorts(spec) || (spec.Text("type") == "ClusterIP" && spec.Array("externalIPs") is { Count: > 0 });

    private async Task TakeAddressesAsync(AdmissionRequest request, JsonObject spec, List<Allocation> taken, CancellationToken cancellation)
    {
        if (!NeedsAddress(spec))
        {
            foreach (string name in (string[])["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"])
            {
                // An ExternalName service has no addresses; those it had before are dropped with the type.
                if (request.OldObject is { } old && JsonNode.DeepEquals(spec[name], old.Object("spec")?[name]))
                {
                    spec.Remove(name);
                }
            }

            return;
        }

        // A family that only an added ServiceCIDR has must be asked for.
        IEnumerable<string> added = spec.Texts("ipFamilies").Where(f => allocator.AddressesOf(f).Count > 0);
        string[] configured = [.. allocator.Addresses.Select(static a => a.Range.Family).Union(added)];
        if (ServiceFamilies.Complete(spec, request.OldObject.Object("spec"), configured) is { Count: > 0 } errors)
        {
            throw Invalid(request, [.. errors]);
        }

        string[] families = [.. spec.Texts("ipFamilies")];
        JsonArray addresses = spec.Array("clusterIPs") ?? [];
        if (addresses.Count > 0 && addresses[0].AsText() == None)
        {
            spec["clusterIP"] = None;
            return;
        }

        string[] chosen = [.. addresses.Select(a => a.AsText() ?? "")];
        string[] all = new string[families.Length];
        for (int i = 0; i < families.Length; i++)
        {
            string wanted = i < chosen.Length ? chosen[i] : "";
            if (request.OldObject.Object("spec").Texts("clusterIPs").ElementAtOrDefault(i) is { } stored)
            {
                // An address is allocated once. Validation refuses a change.
                all[i] = wanted.Length > 0 ? wanted : stored;
                continue;
            }

            // A terminating range hands out no more addresses.
            IReadOnlyList<RangeStore> open = allocator.OpenAddressesOf(families[i]);
            if (open.Count == 0)
            {
                throw new StatusException(Status.InternalError(
                    $"failed to allocate a serviceIP: every {families[i]} ServiceCIDR is being deleted"));
            }

            RangeStore range = open.Any(r => r.Range.OffsetOf(wanted) >= 0)
                ? allocator.AddressesOf(families[i]).First(r => r.Range.OffsetOf(wanted) >= 0)
                : open[0];
            (range, all[i]) = wanted.Length > 0
                ? (range, await TakeAddressAsync(request, range, wanted, chosen, cancellation))
                : await TakeAnyAsync(open, request.DryRun, cancellation);
            if (!request.DryRun)
            {
                taken.Add(new Allocation(range.Range.Name, all[i]));
            }
        }

        spec["clusterIP"] = all[0];
        spec["clusterIPs"] = new JsonArray([.. all.Select(a => (JsonNode)a)]);
    }

    private async Task<(RangeStore Range, string Address)> TakeAnyAsync(IReadOnlyList<RangeStore> ranges, bool dryRun,
        CancellationToken cancellation)
    {
        foreach (RangeStore range in ranges)
        {
            while (await range.TakeAnyAsync(dryRun, cancellation) is { } address)
            {
                // Where ranges overlap, the bitmap of the first one decides. The repair loop clears the mark in the other.
                RangeStore first = allocator.RangeOf(address) ?? range;
                if (dryRun || first == range || await first.TakeAsync(address, dryRun: false, cancellation) != AllocationFault.Taken)
                {
                    return (first, address);
                }
            }
        }

        throw new StatusException(Status.InternalError("failed to allocate a serviceIP: range is full"));
    }

    private static async Task<string> TakeAddressAsync(AdmissionRequest request, RangeStore range, string wanted, string[] chosen,
        CancellationToken cancellation)
    {
        string? why = await range.TakeAsync(wanted, request.DryRun, cancellation) switch
        {
            AllocationFault.Taken => "provided IP is already allocated",
            AllocationFault.NotInRange =>
                $"the provided IP ({wanted}) is not in the valid range. The range of valid IPs is {range.Range.Text}",
            _ => null,
        };
        return why is null
            ? wanted
            : throw Invalid(request, FieldError.Invalid(
                FieldPath.New("spec", "clusterIPs"), new JsonArray([.. chosen.Select(c => (JsonNode)c)]),
                $"failed to allocate IP {wanted}: {why}"));
    }

    private async Task TakePortsAsync(
        AdmissionRequest request, JsonObject spec, HashSet<Allocation> held, List<Allocation> taken, CancellationToken cancellation)
    {
        string name = allocator.Ports.Range.Name;
        if (!NeedsPorts(spec))
        {
            JsonObject? old = request.OldObject.Object("spec");
            if (old is not null && NeedsPorts(old))
            {
                DropOldPorts(spec, old);
            }
        }
        else
        {
            JsonObject[] ports = [.. Ports(spec)];

            // Allocate the requested node ports first, so that a dynamic allocation cannot take one of them.
            foreach (int i in Enumerable.Range(0, ports.Length).OrderBy(i => ports[i].Long("nodePort") == 0))
            {
                long wanted = ports[i].Long("nodePort");
                if (wanted == 0 && !AllocatesPorts(spec))
                {
                    continue;
                }

                // In a new service, the protocols of one port share a node port.
                if (wanted == 0 && request.OldObject is null)
                {
                    wanted = ports.FirstOrDefault(p => p.Long("port") == ports[i].Long("port") && p.Long("nodePort") != 0).Long("nodePort");
                }

                FieldPath path = FieldPath.New("spec", "ports").Index(i).Child("nodePort");
                long number = await TakePortAsync(request, path, wanted, held, taken, cancellation);
                ports[i]["nodePort"] = number;
                held.Add(new Allocation(name, number.ToString(CultureInfo.InvariantCulture)));
            }
        }

        if (NeedsHealthPort(spec))
        {
            // The health check cannot share a port with the service's own traffic.
            string own = request.OldObject.Object("spec").Long("healthCheckNodePort").ToString(CultureInfo.InvariantCulture);
            held.RemoveWhere(a => a.Member != own);
            spec["healthCheckNodePort"] = await TakePortAsync(
                request, FieldPath.New("spec", "healthCheckNodePort"), spec.Long("healthCheckNodePort"), held, taken, cancellation);
        }
        else if (request.OldObject.Object("spec") is { } before && spec.Long("healthCheckNodePort") == before.Long("healthCheckNodePort"))
        {
            spec.Remove("healthCheckNodePort");
        }
    }

    private async Task<long> TakePortAsync(
        AdmissionRequest request, FieldPath path, long wanted, HashSet<Allocation> held, List<Allocation> taken,
        CancellationToken cancellation)
    {
        RangeStore range = allocator.Ports;
        string text = wanted.ToString(CultureInfo.InvariantCulture);
        if (wanted > 0 && held.Contains(new Allocation(range.Range.Name, text)))
        {
            return wanted;
        }

        if (wanted == 0)
        {
            text = await range.TakeAnyAsync(request.DryRun, cancellation)
                ?? throw new StatusException(Status.InternalError("failed to allocate a nodePort: range is full"));
        }
        else
        {
            string? why = await range.TakeAsync(text, request.DryRun, cancellation) switch
            {
                AllocationFault.Taken => "provided port is already allocated",
                AllocationFault.NotInRange => $"provided port is not in the valid range. The range of valid ports is {range.Range.Text}",
                _ => null,
            };
            if (why is not null)
            {
                throw Invalid(request, FieldError.Invalid(path, wanted, why));
            }
        }

        if (!request.DryRun)
        {
            taken.Add(new Allocation(range.Range.Name, text));
        }

        return long.Parse(text, CultureInfo.InvariantCulture);
    }

    /// <summary>When the service's type no longer needs node ports, drops those that the client did not change.</summary>
    private static void DropOldPorts(JsonObject spec, JsonObject old)
    {
        HashSet<long> before = [.. Ports(old).Select(p => p.Long("nodePort"))];
        foreach (JsonObject port in Ports(spec).Where(p => before.Contains(p.Long("nodePort"))))
        {
            port.Remove("nodePort");
        }
    }

    private static StatusException Invalid(AdmissionRequest request, params FieldError[] errors) =>
        new(Status.Invalid(new GroupKind("", "Service"), request.Object.Object("metadata").Text("name"), errors));

    private static bool NeedsAddress(JsonObject spec) => spec.Text("type") is "ClusterIP" or "NodePort" or "LoadBalancer" or "";

    private static bool NeedsPorts(JsonObject spec) => spec.Text("type") is "NodePort" or "LoadBalancer";

    private static bool AllocatesPorts(JsonObject spec) => NeedsPorts(spec) && spec.Bool("allocateLoadBalancerNodePorts", absent: true);

    private static bool NeedsHealthPort(JsonObject spec) => IsBalanced(spec) && spec.Text("externalTrafficPolicy") == "Local";

    private static IEnumerable<JsonObject> Ports(JsonObject spec) => (spec.Array("ports") ?? []).OfType<JsonObject>();

    private static void CopyIfAny(JsonObject spec, JsonObject old, params ReadOnlySpan<string> names)
    {
        foreach (string name in names)
        {
            if (old[name] is { } value)
            {
                spec[name] = value.DeepClone();
            }
        }
    }
}
