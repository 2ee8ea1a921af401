using System.Net;
using Kapell.Client;
using Kapell.Cluster.Moving;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Follows Ingresses of other controllers from the API server through <c>kapell ingress</c>, with its real rights.</summary>
public sealed class ForeignClassTests
{
    private static readonly GroupVersionResource Middlewares = new("traefik.io", "v1alpha1", "middlewares");

    private static CancellationToken Cancel => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_listed_class_is_served_with_its_Middleware_and_another_class_gets_an_event()
    {
        await using GatewayLab lab = new() { Classes = ["traefik"] };
        await lab.StartAsync();
        await lab.ServeAsync("default", "one");
        foreach (string name in (string[])["traefik", "nginx"])
        {
            await lab.ApplyAsync("Ingress", new("default", name),
                "spec: {defaultBackend: {service: {name: one, port: {number: 80}}}, ingressClassName: " + name + "}",
                "annotations: {traefik.ingress.kubernetes.io/router.middlewares: default-lan@kubernetescrd}");
        }

        await ToldAsync(lab, "--ingress-class nginx");
        await ToldAsync(lab, "there is no such Middleware");
        await AnswersAsync(lab, HttpStatusCode.ServiceUnavailable);
        Assert.Null(await GatewayLab.UntilAsync(() => Task.FromResult(
            lab.Requests.Any(static r => r.Contains("v1alpha1/middlewares", StringComparison.Ordinal)) ? null : "no watch")));
        await lab.Client.CreateAsync(Middlewares, "default", YamlObject.Of("""
            {apiVersion: traefik.io/v1alpha1, kind: Middleware, metadata: {name: lan}, spec: {ipAllowList: {sourceRange: [127.0.0.1]}}}
            """), Cancel);
        await AnswersAsync(lab, HttpStatusCode.OK);

        List<KubeObject> objects = await MovingObjects.OfClusterAsync(lab.Client, lab.Classes, Cancel);
        Assert.Equal(["nginx"], new MoveCheck(objects, lab.Classes).Run(static _ => null).Select(static f => f.Object.Name).Distinct());
    }

    private static async Task ToldAsync(GatewayLab lab, string text) => Assert.Null(await GatewayLab.UntilAsync(async () =>
    {
        KubeList events = await lab.Client.ListAsync(GatewayLab.ResourceOf("Event"), "default", Cancel);
        return events.Items.Any(e => e.Root.Text("message").Contains(text, StringComparison.Ordinal)) ? null : "no event says " + text;
    }));

    private static async Task AnswersAsync(GatewayLab lab, HttpStatusCode code) => Assert.Null(await GatewayLab.UntilAsync(async () =>
    {
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false });
        using HttpResponseMessage response = await client.GetAsync($"http://127.0.0.1:{lab.IngressPorts.Http}/", Cancel);
        return response.StatusCode == code ? null : $"the ingress answers {response.StatusCode}";
    }));
}
