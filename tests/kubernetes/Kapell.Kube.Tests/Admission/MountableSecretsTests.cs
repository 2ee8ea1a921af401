using Kapell.Kube.Tests.Server;
using Xunit;

namespace Kapell.Kube.Tests.Admission;

public sealed class MountableSecretsTests
{
    [Fact]
    public async Task A_strict_account_lets_its_pods_use_only_the_secrets_that_it_names()
    {
        await using TestServer server = await TestServer.StartAsync();
        (await server.Post("/api/v1/namespaces/default/serviceaccounts", """
            {"metadata":{"name":"strict","annotations":{"kubernetes.io/enforce-mountable-secrets":"true"}},"secrets":[{"name":"own"}],"imagePullSecrets":[{"name":"own"}]}
            """)).Is(201);
        string[] uses =
        [
            """ "containers":[{"name":"c","image":"i"}],"volumes":[{"name":"v","secret":{"secretName":"S"}}] """,
            """ "containers":[{"name":"c","image":"i","env":[{"name":"E","valueFrom":{"secretKeyRef":{"name":"S","key":"k"}}}]}] """,
            """ "containers":[{"name":"c","image":"i","envFrom":[{"secretRef":{"name":"S"}}]}] """,
            """ "containers":[{"name":"c","image":"i"}],"initContainers":[{"name":"d","image":"i","envFrom":[{"secretRef":{"name":"S"}}]}] """,
            """ "containers":[{"name":"c","image":"i"}],"imagePullSecrets":[{"name":"S"}] """,
        ];
        foreach (string use in uses)
        {
            Task<TestAnswer> Create(string secret) => server.Post("/api/v1/namespaces/default/pods", $$$"""
                {"metadata":{"generateName":"p-"},"spec":{"serviceAccountName":"strict",{{{use.Replace("\"S\"", $"\"{secret}\"", StringComparison.Ordinal)}}}}}
                """);
            (await Create("own")).Is(201);
            Assert.Contains("is not allowed because service account strict does not reference that",
                (await Create("other")).Is(403).Message, StringComparison.Ordinal);
        }
    }
}
