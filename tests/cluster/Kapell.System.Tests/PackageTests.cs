using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>The tests that compile or pack. Later tests reuse the images.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Builds)]
public sealed class PackageTests
{
    [Fact(Explicit = true)]
    public Task The_packages_of_the_last_commit_and_the_quickstart_work_outside_the_checkout() => Script.Named("packages").RunAsync();

    [Fact(Explicit = true)]
    public Task The_images_of_the_operators_are_built() => Script.Named("operators", "--images").RunAsync();

    [Fact(Explicit = true)]
    public async Task The_node_image_is_built()
    {
        string images = await TestProcess.RunAsync(Programs.Kapell, "images", "list", "--dir", await NodeImage.FolderAsync());
        Assert.Contains(NodeImage.Name, images, StringComparison.Ordinal);
    }
}
