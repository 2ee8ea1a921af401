using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Builds the images that later tests reuse, beside <see cref="PackageTests"/>.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Builds)]
public sealed class ImageTests
{
    [Fact(Explicit = true)]
    public Task The_images_of_the_operators_are_built() => Script.Named("operators", "--images").RunAsync();

    [Fact(Explicit = true)]
    public async Task The_node_image_is_built()
    {
        string images = await TestProcess.RunAsync(Programs.Kapell, "images", "list", "--dir", await NodeImage.FolderAsync());
        Assert.Contains(NodeImage.Name, images, StringComparison.Ordinal);
    }
}
