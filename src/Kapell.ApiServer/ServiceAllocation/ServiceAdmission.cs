using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Machinery;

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
        AlignAddresses(spec, old);
        if (old is null && NeedsAddress(spec) && spec.Array("clusterIPs") is [var first, ..] all
            && first.AsText() != spec.Text("clusterIP"))
        {
            throw Invalid(request, FieldError.Invalid(FieldPath.New("spec", "clusterIPs"), all, spec.Text("clusterIP").Length > 0
                ? "first value must match `clusterIP`" : "must be empty when `clusterIP` is not specified"));
        }

        if (old is not null)
        {
            KeepOld(spec, old);
            DropWithType(spec, old);
        }

        List<Allocation> taken = [];
        request.OnFailure.Add(async stop =>
        {
            foreach (Allocation allocation in taken)
            {
                await allocator.ReleaseAsync(allocation, stop);
            }
        });
        HashSet<Allocation> held = request.OldObject is { } before ? [.. allocator.HeldBy(before)] : [];
        await TakeAddressesAsync(request, spec, held, taken, cancellation);
        await TakePortsAsync(request, spec, held, taken, cancellation);
    }

    public ValueTask ValidateAsync(AdmissionRequest request, CancellationToken cancellation) => ValueTask.CompletedTask;

    public async Task CommittedAsync(ResourceDefinition resource, JsonObject before, JsonObject? after, List<string> warnings)
    {
        if (resource is not { Group: "", Plural: "services" })
        {
            return;
        }

        foreach (Allocation free in allocator.HeldBy(before).Except(after is null ? [] : allocator.HeldBy(after)))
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
        JsonArray? list = spec.Array("clusterIPs");
        if (old is null)
        {
            if (single.Length > 0 && list is not { Count: > 0 })
            {
                spec["clusterIPs"] = new JsonArray(single);
            }

            return;
        }

        bool sameList = JsonNode.DeepEquals(list, old.Array("clusterIPs"));
        if (single != old.Text("clusterIP") && sameList)
        {
            if (single.Length == 0)
            {
                spec.Remove("clusterIPs");
            }
            else
            {
                spec["clusterIPs"] = new JsonArray(single);
            }
        }
    }

    /// <summary>Keeps the allocated values that an update omits.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service/storage patchAllocatedValues</remarks>
    private static void KeepOld(JsonObject spec, JsonObject old)
    {
        if (NeedsAddress(spec) && NeedsAddress(old))
        {
            if (spec.Text("clusterIP").Length == 0 && spec.Array("clusterIPs") is not { Count: > 0 })
            {
                CopyIfAny(spec, old, "clusterIP", "clusterIPs");
            }

            foreach (string name in (string[])["ipFamilies", "ipFamilyPolicy"])
            {
                if (spec[name] is null)
                {
                    CopyIfAny(spec, old, name);
                }
            }

            DropSecondFamily(spec, old);
        }

        if (NeedsPorts(spec) && NeedsPorts(old))
        {
            foreach (JsonObject port in Ports(spec).Where(p => p.Long("nodePort") == 0))
            {
                JsonObject? same = Ports(old)
                    .FirstOrDefault(o => o.Long("port") == port.Long("port") && o.Text("protocol") == port.Text("protocol"));
                if (same?.Long("nodePort") is { } number and > 0 && Ports(spec).All(p => p.Long("nodePort") != number))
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

    /// <summary>
    /// On a downgrade to <c>SingleStack</c>, drops the second entry of clusterIPs and ipFamilies unless the client changed them.
    /// </summary>
    private static void DropSecondFamily(JsonObject spec, JsonObject old)
    {
        foreach (string name in (string[])["clusterIPs", "ipFamilies"])
        {
            if (spec.Text("ipFamilyPolicy") == "SingleStack" && spec[name] is JsonArray { Count: 2 } list && list.SameAs(old[name]))
            {
                list.RemoveAt(1);
            }
        }
    }

    /// <summary>Drops fields that only the service's previous type needed, unless the client changed them too.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service dropTypeDependentFields</remarks>
    private static void DropWithType(JsonObject spec, JsonObject old)
    {
        DropUnless(IsBalanced, "allocateLoadBalancerNodePorts");
        DropUnless(IsBalanced, "loadBalancerClass");
        DropUnless(IsExternal, "externalTrafficPolicy");
        DropUnless(NeedsAddress, "internalTrafficPolicy");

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

    private async Task TakeAddressesAsync(
        AdmissionRequest request, JsonObject spec, HashSet<Allocation> held, List<Allocation> taken, CancellationToken cancellation)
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

        string[] families = Families(request, spec);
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
            IReadOnlyList<RangeStore> ranges = allocator.AddressesOf(families[i]);
            RangeStore range = ranges.FirstOrDefault(r => r.Range.OffsetOf(wanted) >= 0) ?? ranges[0];
            if (wanted.Length > 0 && held.Contains(new Allocation(range.Range.Name, wanted)))
            {
                all[i] = wanted;
                continue;
            }

            // A terminating range hands out no more addresses.
            IReadOnlyList<RangeStore> open = allocator.OpenAddressesOf(families[i]);
            if (open.Count == 0)
            {
                throw new StatusException(Status.InternalError(
                    $"failed to allocate a serviceIP: every {families[i]} ServiceCIDR is being deleted"));
            }

            range = open.Any(r => r.Range.OffsetOf(wanted) >= 0) ? range : open[0];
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

    /// <summary>Defaults and validates ipFamilies and ipFamilyPolicy.</summary>
    /// <remarks>Kubernetes: pkg/registry/core/service/storage/alloc.go initIPFamilyFields</remarks>
    private string[] Families(AdmissionRequest request, JsonObject spec)
    {
        string[] families = [.. (spec.Array("ipFamilies") ?? []).Select(f => f.AsText() ?? "")];
        string policy = spec.Text("ipFamilyPolicy");
        bool isDual = allocator.Addresses.Count > 1;
        bool headless = spec.Text("clusterIP") == None || spec.Array("clusterIPs") is { Count: > 0 } list && list[0].AsText() == None;
        bool selectorless = headless && spec.Object("selector") is not { Count: > 0 };
        string primary = allocator.Addresses[0].Range.Family;
        string other = primary == "IPv4" ? "IPv6" : "IPv4";
        if (policy.Length == 0)
        {
            spec["ipFamilyPolicy"] = policy = selectorless ? "RequireDualStack" : "SingleStack";
        }

        FieldError[] tooMany =
        [
            .. (((string List, string Name)[])[("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families")])
                .Where(l => policy == "SingleStack" && spec.Array(l.List) is { Count: 2 })
                .Select(l => FieldError.Invalid(FieldPath.New("spec", "ipFamilyPolicy"), policy,
                    $"must be 'RequireDualStack' or 'PreferDualStack' when multiple {l.Name} are specified")),
        ];
        if (tooMany.Length > 0)
        {
            throw Invalid(request, tooMany);
        }

        if (!selectorless && families.FirstOrDefault(f => allocator.AddressesOf(f).Count == 0) is { } missing)
        {
            throw Invalid(request, FieldError.Invalid(
                FieldPath.New("spec", "ipFamilies").Index(Array.IndexOf(families, missing)), missing, "not configured on this cluster"));
        }

        if (policy == "RequireDualStack" && !isDual && !selectorless)
        {
            throw Invalid(request, FieldError.Invalid(
                FieldPath.New("spec", "ipFamilyPolicy"), policy, "this cluster is not configured for dual-stack services"));
        }

        if (families.Length == 0)
        {
            families = spec.Array("clusterIPs") is { Count: > 0 } given && !headless
                ? [.. given.Select(a => (a.AsText() ?? "").Contains(':', StringComparison.Ordinal) ? "IPv6" : "IPv4")]
                : [primary];
        }

        bool wantsTwo = policy == "RequireDualStack" || (policy == "PreferDualStack" && (isDual || selectorless));
        if (wantsTwo && families.Length == 1)
        {
            families = [families[0], families[0] == primary ? other : primary];
        }

        spec["ipFamilies"] = new JsonArray([.. families.Select(f => (JsonNode)f)]);
        string? unknown = headless ? null : families.FirstOrDefault(f => allocator.AddressesOf(f).Count == 0);
        return unknown is null
            ? families
            : throw Invalid(request, FieldError.Invalid(
                FieldPath.New("spec", "clusterIPs"), spec.Array("clusterIPs")?.DeepClone(),
                $"failed to allocate IP: {unknown} is not configured on this cluster"));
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
        else if (spec.Text("type") != "LoadBalancer" || spec.Bool("allocateLoadBalancerNodePorts", absent: true)
            || Ports(spec).Any(p => p.Long("nodePort") > 0))
        {
            bool giveAny = spec.Text("type") != "LoadBalancer" || spec.Bool("allocateLoadBalancerNodePorts", absent: true);
            JsonObject[] ports = [.. Ports(spec)];

            // Allocate the requested node ports first, so that a dynamic allocation cannot take one of them.
            foreach (int i in Enumerable.Range(0, ports.Length).OrderBy(i => ports[i].Long("nodePort") == 0))
            {
                long wanted = ports[i].Long("nodePort");
                if (wanted == 0 && !giveAny)
                {
                    continue;
                }

                FieldPath path = FieldPath.New("spec", "ports").Index(i).Child("nodePort");
                long number = await TakePortAsync(request, path, wanted, held, taken, cancellation);
                ports[i]["nodePort"] = number;
                held.Add(new Allocation(name, number.ToString(CultureInfo.InvariantCulture)));
            }
        }

        if (NeedsHealthPort(spec))
        {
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

    private static bool NeedsHealthPort(JsonObject spec) =>
        spec.Text("type") == "LoadBalancer" && spec.Text("externalTrafficPolicy") == "Local";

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
