using System.Text.Json;
using Kapell.Kubelet.Model;
using Xunit;

namespace Kapell.Kube.Tests.Kubelet;

public class ContainerHashTests
{
    private static readonly ContainerSpec Sleep = new(JsonElement.Parse("""{"name":"sleep","image":"busybox"}"""), ContainerKind.Regular);

    [Fact]
    public void The_hash_is_the_one_that_upstreams_kubelet_1_34_wrote() => Assert.Equal("96c67374", Sleep.Hash);

    [Fact]
    public void Containers_of_earlier_releases_are_kept_and_those_of_another_image_are_not()
    {
        Assert.True(Sleep.HasHash("78d7529a"));
        Assert.False(Sleep.HasHash("fba6294"));
    }
}
