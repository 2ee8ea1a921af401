using System.Text.Json.Nodes;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that each kind added since 1.24 can be created, listed, updated and deleted, as the conformance suite requires.</summary>
public sealed class NewerKindsTests
{
    [Theory]
    [InlineData("networking.k8s.io/v1/ipaddresses",
        """{"metadata":{"name":"192.168.1.7"},"spec":{"parentRef":{"resource":"gateways","group":"example.com","namespace":"a","name":"b"}}}""")]
    [InlineData("networking.k8s.io/v1/servicecidrs", """{"metadata":{"name":"more"},"spec":{"cidrs":["10.20.0.0/24"]}}""")]
    [InlineData("storage.k8s.io/v1/volumeattributesclasses",
        """{"metadata":{"name":"gold"},"driverName":"csi.example.com","parameters":{"iops":"100"}}""")]
    [InlineData("storage.k8s.io/v1/namespaces/default/csistoragecapacities",
        """{"metadata":{"name":"c"},"storageClassName":"fast","capacity":"5Gi"}""")]
    [InlineData("storage.k8s.io/v1/csinodes", """{"metadata":{"name":"n"},"spec":{"drivers":[{"name":"csi.example.com","nodeID":"n"}]}}""")]
    [InlineData("storage.k8s.io/v1/csidrivers", """{"metadata":{"name":"csi.example.com"},"spec":{"attachRequired":false}}""")]
    [InlineData("storage.k8s.io/v1/volumeattachments",
        """{"metadata":{"name":"a"},"spec":{"attacher":"csi.example.com","nodeName":"n","source":{"persistentVolumeName":"v"}}}""")]
    [InlineData("storage.k8s.io/v1/storageclasses", """{"metadata":{"name":"fast"},"provisioner":"example.com/p"}""")]
    [InlineData("resource.k8s.io/v1/deviceclasses",
        """{"metadata":{"name":"gpu"},"spec":{"selectors":[{"cel":{"expression":"device.driver == 'gpu.example.com'"}}]}}""")]
    [InlineData("resource.k8s.io/v1/namespaces/default/resourceclaims",
        """{"metadata":{"name":"one"},"spec":{"devices":{"requests":[{"name":"r","exactly":{"deviceClassName":"gpu"}}]}}}""")]
    [InlineData("resource.k8s.io/v1/namespaces/default/resourceclaimtemplates",
        """{"metadata":{"name":"t"},"spec":{"spec":{"devices":{"requests":[{"name":"r","exactly":{"deviceClassName":"gpu"}}]}}}}""")]
    [InlineData("resource.k8s.io/v1/resourceslices",
        """{"metadata":{"name":"s"},"spec":{"driver":"gpu.example.com","allNodes":true,"pool":{"name":"p","generation":1,"resourceSliceCount":1},"devices":[{"name":"d0"}]}}""")]
    [InlineData("flowcontrol.apiserver.k8s.io/v1/flowschemas",
        """{"metadata":{"name":"f"},"spec":{"matchingPrecedence":500,"priorityLevelConfiguration":{"name":"global-default"}}}""")]
    [InlineData("admissionregistration.k8s.io/v1/validatingadmissionpolicies",
        """{"metadata":{"name":"p"},"spec":{"matchConstraints":{"resourceRules":[{"apiGroups":["apps"],"apiVersions":["v1"],"operations":["CREATE"],"resources":["deployments"]}]},"validations":[{"expression":"true"}]}}""")]
    public async Task Each_kind_can_be_created_listed_updated_and_deleted(string place, string body)
    {
        await using TestServer server = await TestServer.StartAsync();
        string path = "/apis/" + place;
        JsonObject wanted = JsonNode.Parse(body)!.AsObject();
        string name = wanted["metadata"]!["name"]!.GetValue<string>(), one = $"{path}/{name}";
        wanted["metadata"]!["labels"] = new JsonObject { ["test"] = "a" };
        string group = string.Join('/', place.Split('/')[..2]);
        Assert.Contains((await server.Get("/apis/" + group)).Is(200).Json["resources"]!.AsArray(),
            r => r!["name"]!.GetValue<string>() == place.Split('/')[^1]);

        JsonObject made = (await server.Post(path, wanted.ToJsonString())).Is(201).Json;
        (await server.Post(path, wanted.ToJsonString())).Is(409);
        Assert.Single((await server.Until(() => server.Get(path + "?labelSelector=test%3Da"),
            a => Task.FromResult(a.Json["items"]!.AsArray().Count == 1))).Json["items"]!.AsArray());
        JsonObject patched = (await server.Patch(one, "application/merge-patch+json", """{"metadata":{"labels":{"patched":"yes"}}}""")).Is(
            200).Json;
        Assert.Equal("yes", patched["metadata"]!["labels"]!["patched"]!.GetValue<string>());

        // The server itself writes the status of some kinds, so an update can conflict.
        TestAnswer updated = await server.Until(async () =>
        {
            JsonObject current = (await server.Get(one)).Json;
            current["metadata"]!["annotations"] = new JsonObject { ["updated"] = "yes" };
            return await server.Send("PUT", one, current.ToJsonString());
        }, a => Task.FromResult(a.Code != 409));
        Assert.Equal("yes", updated.Is(200).Json["metadata"]!["annotations"]!["updated"]!.GetValue<string>());
        Assert.Equal(made["metadata"]!["uid"]!.GetValue<string>(),
            (await server.Get(one)).Is(200).Json["metadata"]!["uid"]!.GetValue<string>());

        (await server.Send("DELETE", one, "")).Is(200);
        await GoneAsync(server, one);
        (await server.Post(path, wanted.ToJsonString())).Is(201);
        (await server.Send("DELETE", path + "?labelSelector=test%3Da", "")).Is(200);
        await GoneAsync(server, one);
    }

    /// <summary>Removes an object's finalizers, because no controller runs here, and waits until the object is deleted.</summary>
    private static async Task GoneAsync(TestServer server, string path)
    {
        await server.Patch(path, "application/merge-patch+json", """{"metadata":{"finalizers":null}}""");
        await server.Until(() => server.Get(path), static a => Task.FromResult(a.Code == 404));
    }

    [Fact]
    public async Task Services_get_addresses_of_further_ranges_and_leave_those_of_others_alone()
    {
        // The range has one free address besides the API server's.
        await using TestServer server = await TestServer.StartAsync(static o => o with { ServiceClusterIpRange = "10.0.0.0/30" });
        const string Services = "/api/v1/namespaces/default/services", Addresses = "/apis/networking.k8s.io/v1/ipaddresses";
        string first = Address((await server.Post(Services, Service("a"))).Is(201));
        JsonObject own = (await server.Until(() => server.Get($"{Addresses}/{first}"), static a => Task.FromResult(a.Code == 200))).Json;
        Assert.Equal("a", own["spec"]!["parentRef"]!["name"]!.GetValue<string>());
        Assert.Contains("range is full", (await server.Post(Services, Service("b"))).Is(500).Message, StringComparison.Ordinal);

        (await server.Post("/apis/networking.k8s.io/v1/servicecidrs",
            """{"metadata":{"name":"more"},"spec":{"cidrs":["10.1.0.0/30"]}}""")).Is(201);
        TestAnswer second = await server.Until(() => server.Post(Services, Service("b")), static a => Task.FromResult(a.Code == 201));
        Assert.StartsWith("10.1.0.", Address(second), StringComparison.Ordinal);

        // Wait for the controller's finalizer, which keeps the ServiceCIDR while a Service uses it.
        await server.Until(() => server.Get("/apis/networking.k8s.io/v1/servicecidrs/more"),
            static a => Task.FromResult(a.Json["metadata"]!["finalizers"] is not null));
        (await server.Send("DELETE", "/apis/networking.k8s.io/v1/servicecidrs/more", "")).Is(200);
        (await server.Get("/apis/networking.k8s.io/v1/servicecidrs/more")).Is(200);
        (await server.Send("DELETE", Services + "/a", "")).Is(200);
        await server.Until(() => server.Get($"{Addresses}/{first}"), static a => Task.FromResult(a.Code == 404));

        static string Service(string name) => $$$"""{"metadata":{"name":"{{{name}}}"},"spec":{"ports":[{"port":80}]}}""";
        static string Address(TestAnswer service) => service.Json["spec"]!["clusterIP"]!.GetValue<string>();
    }

    [Fact]
    public async Task A_v1_client_sets_the_cpu_target_without_losing_the_other_metrics()
    {
        await using TestServer server = await TestServer.StartAsync();
        const string V1 = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers",
            V2 = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers";
        (await server.Post(V1, """{"metadata":{"name":"a"},"spec":{"maxReplicas":3,"scaleTargetRef":{"apiVersion":"apps/v1","kind":"Deployment","name":"d"},"targetCPUUtilizationPercentage":60}}""")).Is(201);
        JsonNode metric = (await server.Get(V2 + "/a")).Is(200).Json["spec"]!["metrics"]![0]!;
        Assert.Equal(60, metric["resource"]!["target"]!["averageUtilization"]!.GetValue<long>());
        (await server.Patch(V2 + "/a", "application/merge-patch+json", """
            {"spec":{"metrics":[{"type":"Resource","resource":{"name":"cpu","target":{"type":"Utilization","averageUtilization":70}}},
              {"type":"Resource","resource":{"name":"memory","target":{"type":"AverageValue","averageValue":"100Mi"}}}]}}
            """)).Is(200);
        JsonObject old = (await server.Get(V1 + "/a")).Is(200).Json;
        Assert.Equal(70, old["spec"]!["targetCPUUtilizationPercentage"]!.GetValue<long>());
        old["spec"]!["maxReplicas"] = 5;
        (await server.Send("PUT", V1 + "/a", old.ToJsonString())).Is(200);
        JsonNode spec = (await server.Get(V2 + "/a")).Is(200).Json["spec"]!;
        Assert.Equal((5, "memory"), (spec["maxReplicas"]!.GetValue<long>(), spec["metrics"]![0]!["resource"]!["name"]!.GetValue<string>()));
    }
}
