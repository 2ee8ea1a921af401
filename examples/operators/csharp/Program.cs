using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using k8s;
using k8s.Autorest;
using k8s.Models;

const string Group = "example.com", Plural = "sites", Finalizer = "example.com/page", Service = "site-operator.operators.svc";
Kubernetes client = new(KubernetesClientConfiguration.InClusterConfig());

// The API server calls the webhooks over HTTPS. It trusts this certificate through the caBundle of the CRD and the webhook configuration.
using X509Certificate2 certificate = MakeCertificate();
string bundle = Convert.ToBase64String(Encoding.ASCII.GetBytes(certificate.ExportCertificatePem()));
WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
builder.WebHost.UseKestrelHttpsConfiguration().ConfigureKestrel(k => k.Listen(IPAddress.Any, 8443, l => l.UseHttps(certificate)));
WebApplication app = builder.Build();
app.MapPost("/validate", (JsonObject review) =>
{
    bool good = review["request"]!["object"]?["spec"]?["message"]?.ToString().Length > 0;
    return Answer(review, new JsonObject { ["allowed"] = good, ["status"] = good ? null : new JsonObject { ["message"] = "a site needs a message" } });
});
app.MapPost("/convert", (JsonObject review) =>
{
    string version = review["request"]!["desiredAPIVersion"]!.ToString();
    JsonArray converted = [.. review["request"]!["objects"]!.AsArray().Select(o => Converted(o!.DeepClone().AsObject(), version))];
    return Answer(review, new JsonObject { ["convertedObjects"] = converted, ["result"] = new JsonObject { ["status"] = "Success" } });
});
await app.StartAsync();
await RegisterAsync();
Console.WriteLine("watching sites");
while (true)
{
    try
    {
        // Reconcile all objects once a second. Polling is level-triggered, so no change can be missed.
        JsonElement list = (JsonElement)await client.CustomObjects.ListClusterCustomObjectAsync(Group, "v2", Plural);
        foreach (JsonElement site in list.GetProperty("items").EnumerateArray())
        {
            await ReconcileAsync(JsonObject.Create(site)!);
        }
    }
    catch (Exception e) when (e is HttpOperationException or HttpRequestException)
    {
        Console.WriteLine(e is HttpOperationException http ? http.Response.Content : e.Message);
    }

    await Task.Delay(TimeSpan.FromSeconds(1));
}

async Task ReconcileAsync(JsonObject site)
{
    JsonNode metadata = site["metadata"]!;
    string space = metadata["namespace"]!.ToString(), name = metadata["name"]!.ToString(), page = name + "-site", message = site["spec"]!["message"]!.ToString();
    JsonArray finalizers = metadata["finalizers"]?.AsArray() ?? [];
    if (metadata["deletionTimestamp"] is not null)
    {
        if (finalizers.Any(f => f!.ToString() == Finalizer))
        {
            await client.CoreV1.DeleteNamespacedConfigMapAsync(page, space);
            await PatchAsync(space, name, new JsonObject { ["metadata"] = new JsonObject { ["finalizers"] = new JsonArray([.. finalizers.Where(f => f!.ToString() != Finalizer).Select(f => f!.DeepClone())]) } });
        }

        return;
    }

    if (site["status"]?["message"]?.ToString() == message)
    {
        return;
    }

    if (!finalizers.Any(f => f!.ToString() == Finalizer))
    {
        await PatchAsync(space, name, new JsonObject { ["metadata"] = new JsonObject { ["finalizers"] = new JsonArray([.. finalizers.Select(f => f!.DeepClone()), Finalizer]) } });
    }

    V1ConfigMap map = new() { Metadata = new V1ObjectMeta { Name = page }, Data = new Dictionary<string, string> { ["index.html"] = $"<h1>{WebUtility.HtmlEncode(message)}</h1>" } };
    V1ConfigMapList there = await client.CoreV1.ListNamespacedConfigMapAsync(space, fieldSelector: "metadata.name=" + page);
    await (there.Items.Count == 0 ? client.CoreV1.CreateNamespacedConfigMapAsync(map, space) : client.CoreV1.ReplaceNamespacedConfigMapAsync(map, page, space));
    JsonObject status = new() { ["status"] = new JsonObject { ["phase"] = "Ready", ["message"] = message } };
    await client.CustomObjects.PatchNamespacedCustomObjectStatusAsync(new V1Patch(status.ToJsonString(), V1Patch.PatchType.MergePatch), Group, "v2", space, Plural, name);
}

Task PatchAsync(string space, string name, JsonObject patch) =>
    client.CustomObjects.PatchNamespacedCustomObjectAsync(new V1Patch(patch.ToJsonString(), V1Patch.PatchType.MergePatch), Group, "v2", space, Plural, name);

async Task RegisterAsync()
{
    string patch = new JsonObject
    {
        ["spec"] = new JsonObject { ["conversion"] = new JsonObject { ["webhook"] = new JsonObject { ["clientConfig"] = new JsonObject { ["caBundle"] = bundle } } } },
    }.ToJsonString();
    await client.ApiextensionsV1.PatchCustomResourceDefinitionAsync(new V1Patch(patch, V1Patch.PatchType.MergePatch), $"{Plural}.{Group}");
    V1ValidatingWebhookConfiguration hook = new()
    {
        Metadata = new V1ObjectMeta { Name = "site-operator" },
        Webhooks =
        [
            new V1ValidatingWebhook
            {
                Name = "sites.example.com", AdmissionReviewVersions = ["v1"], SideEffects = "None", FailurePolicy = "Fail",
                ClientConfig = new Admissionregistrationv1WebhookClientConfig
                {
                    CaBundle = Encoding.ASCII.GetBytes(certificate.ExportCertificatePem()),
                    Service = new Admissionregistrationv1ServiceReference { Name = "site-operator", NamespaceProperty = "operators", Path = "/validate" },
                },
                Rules = [new V1RuleWithOperations { ApiGroups = [Group], ApiVersions = ["v2"], Operations = ["CREATE", "UPDATE"], Resources = [Plural] }],
            },
        ],
    };
    V1ValidatingWebhookConfigurationList there = await client.AdmissionregistrationV1.ListValidatingWebhookConfigurationAsync(fieldSelector: "metadata.name=site-operator");
    if (there.Items.Count > 0)
    {
        await client.AdmissionregistrationV1.DeleteValidatingWebhookConfigurationAsync("site-operator");
    }

    await client.AdmissionregistrationV1.CreateValidatingWebhookConfigurationAsync(hook);
}

static IResult Answer(JsonObject review, JsonObject response)
{
    response["uid"] = review["request"]!["uid"]!.ToString();
    return Results.Content(new JsonObject { ["apiVersion"] = review["apiVersion"]!.ToString(), ["kind"] = review["kind"]!.ToString(), ["response"] = response }.ToJsonString(), "application/json");
}

// v1 has spec.text, v2 spec.message.
static JsonNode Converted(JsonObject site, string version)
{
    (string from, string to) = version.EndsWith("/v2", StringComparison.Ordinal) ? ("text", "message") : ("message", "text");
    JsonObject spec = site["spec"]!.AsObject();
    if (spec.Remove(from, out JsonNode? value))
    {
        spec[to] = value;
    }

    site["apiVersion"] = version;
    return site;
}

static X509Certificate2 MakeCertificate()
{
    using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    CertificateRequest request = new("CN=" + Service, key, HashAlgorithmName.SHA256);
    SubjectAlternativeNameBuilder names = new();
    names.AddDnsName(Service);
    request.CertificateExtensions.Add(names.Build());
    return request.CreateSelfSigned(DateTimeOffset.UtcNow.AddHours(-1), DateTimeOffset.UtcNow.AddYears(1));
}
