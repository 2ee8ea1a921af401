using Microsoft.AspNetCore.Http;

namespace Kapell.Consul.Http;

/// <summary>Serves the page at <c>/ui/</c>, or at <c>ui_content_path</c>.</summary>
internal static class WebPage
{
    /// <summary>
    /// Sends a file of the page, or returns false. The executable sets this at its start, because the files are built with the console,
    /// which this project must not reference.
    /// </summary>
    public static Func<string, HttpResponse, Task<bool>>? Files { get; set; }

    /// <returns>False if the request is not for the page, or this program has none.</returns>
    public static async Task<bool> TryServeAsync(HttpContext context, string root)
    {
        bool isBelowRoot = context.Request.Path.StartsWithSegments(root, out PathString file);

        // Health checks of the agent's root keep getting 200.
        bool isBrowser = context.Request.Headers.Accept.ToString().StartsWith("text/html", StringComparison.Ordinal);
        if (Files is null || !(isBelowRoot || (isBrowser && context.Request.Path == "/")))
        {
            return false;
        }

        // Bookmarks of Consul's page, such as /ui/dc1/services, lead to the start.
        if (!await Files(file.ToString(), context.Response))
        {
            context.Response.Redirect(root + "/");
        }

        return true;
    }
}
