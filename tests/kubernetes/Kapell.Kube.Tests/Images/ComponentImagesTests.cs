using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Node.Images;
using Xunit;

namespace Kapell.Kube.Tests.Images;

public sealed class ComponentImagesTests
{
    [Fact]
    public void The_names_are_those_that_kubeadm_asks_for() => Assert.Equal(
        [
            "registry.k8s.io/kube-apiserver:v1.34.3", "registry.k8s.io/kube-controller-manager:v1.34.3",
            "registry.k8s.io/kube-scheduler:v1.34.3", "registry.k8s.io/kube-proxy:v1.34.3", "registry.k8s.io/etcd:3.6.5-0",
            "registry.k8s.io/coredns/coredns:v1.12.1",
        ], Images().Select(static i => i.Reference));

    [Fact]
    public void Another_repository_and_version_reach_names_and_environment()
    {
        IReadOnlyList<(string Reference, JsonObject Config)> images =
            Images("--image-repository=a.example/", "--kubernetes-version=v1.33.1+x");
        Assert.Equal("a.example/kube-apiserver:v1.33.1_x", images[0].Reference);
        Assert.Equal("KAPELL_KUBERNETES_VERSION=v1.33.1+x", images[0].Config["Env"]![1]!.ToString());
        Assert.Equal(("a.example/coredns:v1.12.1", "/usr/local/bin/coredns"),
            (images[^1].Reference, images[^1].Config["Entrypoint"]![0]!.ToString()));
    }

    [Theory]
    [InlineData("--kubernetes-version=latest", "--kubernetes-version: \"latest\" is not a Kubernetes")]
    [InlineData("--etcd-tag=a/b", "\"a/b\" cannot be the tag of etcd")]
    public void A_malformed_tag_is_refused(string flag, string message) =>
        Assert.StartsWith(message, Assert.Throws<FlagException>(() => Images(flag)).Message, StringComparison.Ordinal);

    private static IReadOnlyList<(string Reference, JsonObject Config)> Images(params string[] args)
    {
        FlagSet flags = new("kapell images", "");
        ComponentImages images = new(flags);
        flags.Parse(args);
        return images.Images();
    }
}
