using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public sealed class RegistryKeyringTests
{
    /// <summary>The expected value lists the users in the order in which they are tried.</summary>
    /// <remarks>Kubernetes: pkg/credentialprovider/keyring_test.go</remarks>
    [Theory]
    [InlineData("nginx", "https://index.docker.io/v1/=hub", "hub")]
    [InlineData("docker.io/org/app:1", "https://index.docker.io/v1/=hub", "hub")]
    [InlineData("org/app@sha256:00", "docker.io=hub", "hub")]
    [InlineData("quay.example/a/b/c:2", "quay.example=host quay.example/a/b=path quay.example/a=half other.example=no", "path half host")]
    [InlineData("eu.registry.example:5000/x", "*.registry.example:5000=any *.registry.example=port", "any")]
    [InlineData("a.b.registry.example/x", "*.registry.example=one", "")]
    [InlineData("registry.example/team/x", "registry.example/tea=prefix http://registry.example/v2/=host", "prefix host")]
    [InlineData("registry.example/x", "https://index.docker.io/v1/=hub", "")]
    public void Credentials_match_by_host_and_path(string image, string entries, string expected)
    {
        string auths = string.Join(',', entries.Split(' ').Select(e => e.Split('=')).Select(e =>
            $$"""
            "{{e[0]}}":{"auth":"{{Convert.ToBase64String(Encoding.UTF8.GetBytes(e[1] + ":secret:with:colons"))}}"}
            """));
        foreach ((string key, string json) in ((string, string)[])[(".dockerconfigjson", "{\"auths\":{" + auths + "}}"),
            (".dockercfg", "{" + auths + "}")])
        {
            RegistryKeyring keyring = new();
            keyring.Add(Secret(key, json));
            Assert.Equal(expected, string.Join(' ', keyring.Lookup(image).Select(a => a.Username)));
            Assert.All(keyring.Lookup(image), a => Assert.Equal("secret:with:colons", a.Password));
        }
    }

    [Fact]
    public void Entries_for_the_same_registry_in_several_secrets_all_count()
    {
        RegistryKeyring keyring = new();
        keyring.Add(Secret(".dockerconfigjson", """{"auths":{"r.example":{"username":"old","password":"1"}}}"""));
        keyring.Add(Secret(".dockerconfigjson", """{"auths":{"r.example":{"username":"new","password":"2"}}}"""));
        Assert.Equal(["old", "new"], keyring.Lookup("r.example/app").Select(a => a.Username));
    }

    [Fact]
    public void A_secret_without_a_registry_is_refused() =>
    Assert.ThrowsAny<JsonException>(() => new RegistryKeyring().Add(Secret("password", "x")));

    private static KubeObject Secret(string key, string value) => new(Encoding.UTF8.GetBytes(
        $$$"""{"metadata":{"name":"s"},"data":{"{{{key}}}":"{{{Convert.ToBase64String(Encoding.UTF8.GetBytes(value))}}}"}}"""));
}
