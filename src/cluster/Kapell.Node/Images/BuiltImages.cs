using Kapell.Node.Runtime;

namespace Kapell.Node.Images;

/// <summary>Builds the images <c>pause</c>, <c>busybox</c> and <c>nginx</c> into a folder that lacks them.</summary>
internal static class BuiltImages
{
    public static async Task EnsureAsync(string folder, TextWriter output)
    {
        Directory.CreateDirectory(folder);
        string own = FallbackImages.FolderIn(folder);
        HashSet<string> there = [.. new ImageStore(folder, output.WriteLine).References,
            .. new ImageStore(own, output.WriteLine).References];
        if (ImageBuilder.References.All(there.Contains))
        {
            return;
        }

        output.WriteLine($"building images from Debian packages, once, into {own}");
        try
        {
            await ImageBuilder.BuildAllAsync(own, TextWriter.Null, CancellationToken.None);
        }
        catch (CommandFailedException e)
        {
            output.WriteLine($"the images busybox and nginx are not there: {e.Message}");
        }
    }
}
